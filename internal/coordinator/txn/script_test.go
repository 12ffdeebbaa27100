package txn

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// TestScripts runs the scripts in testdata. Each command prints its response, followed by the records and markers it
// wrote. The option P= names the returned producer P. Commands:
//
//	feature N                               set transaction.version
//	init ID [timeout=MS] [current=P] [P=]   InitProducerId
//	add ID P PARTITION... [v=2]             AddPartitionsToTxn
//	verify ID P PARTITION...                AddPartitionsToTxn, verify only
//	end ID P commit|abort [v=2] [P=]        EndTxn
//	jump ID EPOCH                           set the producer epoch
//	describe ID
//	list [state=] [pid=] [longer=MS] [pattern=]
//	sleep DURATION
//	in DURATION markers ...                 run the markers command after a delay
//	markers hold|release|ERROR              set the outcome of marker writes
//	restart                                 restart with the same log
//	state
func TestScripts(t *testing.T) {
	script.Run(t, "testdata/*.txt", func(t *testing.T, file *script.Script) {
		synctest.Test(t, func(t *testing.T) {
			s := newScript(t)
			defer s.stop()
			file.Run(t, script.EachLine(func(line string) string {
				output := s.run(script.ParseCommand(line))
				synctest.Wait()
				return strings.Join(append([]string{output}, s.newOutput()...), "\n")
			}))
		})
	})
}

// scriptRig is a rig plus the script's named producers.
type scriptRig struct {
	*rig
	producers map[string]Producer
	seen      int   // records already printed
	sent      int   // markers already printed
	err       error // of the last command
}

func newScript(t *testing.T) *scriptRig {
	return &scriptRig{rig: newRig(t), producers: make(map[string]Producer)}
}

// run executes a command and returns its output.
func (s *scriptRig) run(c script.Command) string {
	s.err = nil
	switch c.Name {
	case "feature":
		s.setFeature(int16(c.IntArg(0)))
	case "sleep":
		time.Sleep(script.ParseDuration(c.Arg(0)))
	case "fenced": // the log rejects writes until "fenced no"
		s.fenced = nil
		if c.Arg(0) != "no" {
			s.fenced = protocol.ErrNotLeaderOrFollower
		}
		s.log.SetWritableError(s.fenced)
	case "ahead":
		s.clockSkew.Store(int64(script.ParseDuration(c.Arg(0))))
	case "in":
		time.AfterFunc(script.ParseDuration(c.Arg(0)), func() { s.markers.set(c.Arg(2)) })
	case "markers":
		s.markers.set(c.Arg(0))
	case "restart":
		s.stop()
		s.start()
	case "state":
		return s.state()
	case "jump":
		s.err = s.setEpoch(c.Arg(0), record.ProducerEpoch(c.IntArg(1)))
	default:
		return s.request(c)
	}
	return ""
}

// request executes a request command.
func (s *scriptRig) request(c script.Command) string {
	ctx := context.Background()
	version := int16(c.Int("v", 2))
	var p Producer
	switch c.Name {
	case "init":
		current := NoProducer
		if name, ok := c.Options["current"]; ok {
			current = s.producers[name]
		}
		p, s.err = s.c.InitProducerID(ctx, c.Arg(0), int32(c.Int("timeout", 60000)), current)
		return s.formatProducer(c, p)
	case "add":
		s.err = s.c.AddPartitions(ctx, c.Arg(0), s.producers[c.Arg(1)], partitions(c.Args[2:]),
			version)
		return errName(s.err)
	case "verify":
		var each []error
		each, s.err = s.c.Verify(ctx, c.Arg(0), s.producers[c.Arg(1)], partitions(c.Args[2:]))
		out := errName(s.err)
		for i, e := range each {
			out += fmt.Sprintf(" %s:%s", c.Args[2+i], errName(e))
		}
		return out
	case "end":
		p, s.err = s.c.EndTxn(ctx, c.Arg(0), s.producers[c.Arg(1)], c.Arg(2) == "commit", version)
		return s.formatProducer(c, p)
	case "describe":
		var d Description
		d, s.err = s.c.Describe(ctx, c.Arg(0))
		if s.err != nil {
			return errName(s.err)
		}
		return fmt.Sprintf("%v %d/%d timeout=%d started=%t %v", d.State, d.Producer.ID,
			d.Producer.Epoch, d.TimeoutMs, d.StartMs >= 0, d.Partitions)
	case "list":
		return s.list(c)
	}
	panic("unknown command " + c.Name)
}

func (s *scriptRig) list(c script.Command) string {
	f := Filter{DurationMs: c.Int("longer", -1), Pattern: c.Options["pattern"]}
	if v, ok := c.Options["state"]; ok {
		f.States = strings.Split(v, ",")
	}
	if _, ok := c.Options["pid"]; ok {
		f.ProducerIDs = []int64{c.Int("pid", 0)}
	}
	ids, unknown, err := s.c.List(context.Background(), f)
	s.err = err
	if err != nil {
		return errName(err)
	}
	var out []string
	for _, l := range ids {
		out = append(out, fmt.Sprintf("%s:%d:%v", l.TransactionalID, l.Producer, l.State))
	}
	return strings.TrimSpace(fmt.Sprintf("%v unknown=%v", out, unknown))
}

// formatProducer formats p and stores it under the name given in the command.
func (s *scriptRig) formatProducer(c script.Command, p Producer) string {
	if s.err != nil {
		return errName(s.err)
	}
	for name, v := range c.Options {
		if v == "" {
			s.producers[name] = p
		}
	}
	return fmt.Sprintf("%d/%d", p.ID, p.Epoch)
}

// newOutput returns the records and markers written since the last call.
func (s *scriptRig) newOutput() []string {
	var out []string
	all := s.records()
	for _, r := range all[s.seen:] {
		out = append(out, "  log "+r.String())
	}
	s.seen = len(all)
	markers := s.markers.list()
	for _, m := range markers[s.sent:] {
		out = append(out, "  marker "+m)
	}
	s.sent = len(markers)
	return out
}

func partitions(words []string) []Partition {
	var out []Partition
	for _, w := range words {
		i := strings.LastIndexByte(w, '-')
		n, err := strconv.Atoi(w[i+1:])
		if err != nil {
			panic(err)
		}
		out = append(out, Partition{w[:i], int32(n)})
	}
	return out
}

func errName(err error) string {
	if err == nil {
		return "ok"
	}
	return protocol.Error(protocol.CodeOf(err)).Name()
}

// state prints the in-memory state of every transactional ID.
func (s *scriptRig) state() string {
	var out []string
	for id, f := range s.machineState() {
		out = append(out, fmt.Sprintf("%s %v", id, f))
	}
	slices.Sort(out)
	return strings.Join(out, "\n")
}
