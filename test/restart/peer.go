package restart

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/test/chaos"
)

// peerBroker is the external broker at -faults.peer. The -faults.bounce command restarts it, with ENDING set to
// "stop" or "kill".
type peerBroker struct{}

func (peerBroker) Dial() (net.Conn, error) { return chaos.TCP(*chaos.PeerFlag)() }
func (peerBroker) Log() string             { return "" }
func (peerBroker) Close()                  {}

func (peerBroker) Restart(mode StopMode, _ uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", *chaos.BounceFlag)
	cmd.Env = append(os.Environ(), "ENDING="+mode.String())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("-faults.bounce: %w: %s", err, out)
	}
	return nil
}

func merge(a, b map[string]string) map[string]string {
	out := maps.Clone(a)
	maps.Copy(out, b)
	return out
}

var (
	topicID     = regexp.MustCompile(`^id [0-9a-f]+`)
	ownEpoch    = regexp.MustCompile(`txn (true|false) leader epoch \d+$`)
	ownTime     = regexp.MustCompile(`ts \d+ \(append time true\)`)
	ownMember   = regexp.MustCompile(`member (client-\d+)-\S+`)
	ownProducer = regexp.MustCompile(`(producer|marker commit of|marker abort of|open) (\d+)`)
)

// normalize removes broker-specific details from an observation: IDs, leader epochs, directories, append times and
// records that may have been compacted.
func (h *Run) normalize(d *Observation) map[string]string {
	names := map[string]string{}
	for i, p := range h.w.m.producers {
		names[fmt.Sprint(p.id)] = fmt.Sprint("idempotent-", i)
	}
	for name, x := range h.w.m.txns {
		names[fmt.Sprint(x.id)] = name
	}
	scrub := func(s string) string {
		s = ownEpoch.ReplaceAllString(ownTime.ReplaceAllString(topicID.ReplaceAllString(s, "id"),
			"ts now"), "txn $1")
		s = ownMember.ReplaceAllString(s, "member $1")
		return ownProducer.ReplaceAllStringFunc(s, func(found string) string {
			i := strings.LastIndex(found, " ")
			if name := names[found[i+1:]]; name != "" {
				return found[:i+1] + name
			}
			return found
		})
	}
	optional := h.w.m.expect().optional
	out := map[string]string{}
	for name, line := range d.lines {
		if optional[name] || name == "cluster" || strings.HasSuffix(name, " dir") ||
			strings.HasPrefix(name, "log ") && strings.Contains(name, " epoch ") {
			continue
		}
		out[scrub(name)] = scrub(line)
	}
	return out
}
