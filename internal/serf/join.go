package serf

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	hserf "github.com/hashicorp/serf/serf"
)

// The pause between two rounds of joining grows from the first to the last. It never ends: an
// address may get its node later, or two halves of a cluster may have lost each other.
const (
	firstPause = 50 * time.Millisecond
	lastPause  = 30 * time.Second
)

// join asks each address to join for the nodes it knows, until a node there is known and alive, and again
// when that isn't so any more.
func (s *Serf) join(ctx context.Context) {
	told := make(map[string]bool) // addresses whose failure was logged
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		s.mu.Lock()
		requested := s.requested
		s.requested = nil
		s.mu.Unlock()
		known := s.reached()
		if requested != nil {
			known = nil // a seed that seems alive may have been replaced
		}
		for _, address := range s.opt.Join {
			if ctx.Err() != nil {
				return
			}
			if targets := joinTargets(address, s.Addr(), known); len(targets) > 0 {
				s.joinOne(address, targets, told)
			}
		}
		if requested != nil {
			close(requested)
		}
		if len(s.opt.Join) > 0 && s.others() == 0 {
			pause = min(pause, time.Second) // this node is alone: it may be the first one
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-time.After(pause):
		}
	}
}

// ContactSeeds requests an immediate exchange of member lists with every address in Options.Join. It
// does not block. The returned channel is closed once each address has responded or failed in a round
// that started after the call; it stays open if Run ends first.
func (s *Serf) ContactSeeds() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requested == nil {
		s.requested = make(chan struct{})
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return s.requested
}

// reached are the addresses where living nodes gossip, this one among them. Names aren't looked up.
func (s *Serf) reached() map[string]bool {
	out := make(map[string]bool)
	for _, m := range s.serf.Members() {
		if m.Status == hserf.StatusAlive {
			out[net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port)))] = true
		}
	}
	return out
}

// joinOne tries all addresses that a name has. A failure is logged once, until it works again.
func (s *Serf) joinOne(address string, targets []string, told map[string]bool) {
	_, err := s.serf.Join(targets, true)
	switch {
	case err == nil && told[address]:
		s.opt.Log.Info("a node to join answers", "address", address)
	case err != nil && !told[address]:
		s.opt.Log.Warn("a node to join doesn't answer: it is tried again", "address", address,
			"error", reason(err))
	}
	told[address] = err != nil
}

// others counts the nodes that are alive beside this one.
func (s *Serf) others() int {
	alive := slices.DeleteFunc(s.Nodes(), func(n Node) bool {
		return !n.Alive || n.Directory == s.opt.Self.Directory
	})
	return len(alive)
}

// joinTargets returns the host:port addresses to contact for a seed, or none if it is a live peer already.
// A seed without a port is tried on DefaultPort (several nodes on one host) and on the port of self, this
// node's gossip address (identically configured hosts).
func joinTargets(seed, self string, alive map[string]bool) []string {
	targets := []string{seed}
	if _, _, err := net.SplitHostPort(seed); err != nil {
		host := strings.Trim(seed, "[]")
		_, port, _ := net.SplitHostPort(self) // always host:port
		targets = slices.Compact([]string{
			net.JoinHostPort(host, port), net.JoinHostPort(host, strconv.Itoa(DefaultPort)),
		})
	}
	targets = slices.DeleteFunc(targets, func(t string) bool { return t == self })
	if slices.ContainsFunc(targets, func(t string) bool { return alive[t] }) {
		return nil
	}
	return targets
}

// reason is why an address can't be joined, in one line.
func reason(err error) string {
	text := strings.Join(strings.Fields(err.Error()), " ")
	text = strings.TrimPrefix(text, "1 error occurred: * ")
	if errors.Is(err, io.EOF) || strings.HasSuffix(text, "EOF") {
		text += ": what is there hung up. It may be another port than the serf.listener (7946) of a node, or a " +
			"node with another cluster.secret or of another cluster, whose log says so"
	}
	return text
}
