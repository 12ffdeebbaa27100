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
	"github.com/travisjeffery/jocko/internal/base/timing"
)

// joinBackoff separates join rounds. Joining never stops, because a seed may start later or a network partition
// may heal.
var joinBackoff = timing.Backoff{Min: 50 * time.Millisecond, Max: 30 * time.Second}

// join contacts each seed until a live node is known at its address, and again whenever that node fails.
func (s *Serf) join(ctx context.Context) {
	failing := make(map[string]bool) // addresses whose failure was logged
	for backoff := joinBackoff.Min; ; backoff = joinBackoff.Next(backoff) {
		s.mu.Lock()
		requested := s.requested
		s.requested = nil
		s.mu.Unlock()
		known := s.liveAddresses()
		if requested != nil {
			known = nil // a seed that seems alive may have been replaced
		}
		for _, address := range s.opt.Join {
			if ctx.Err() != nil {
				return
			}
			if targets := joinTargets(address, s.Addr(), known); len(targets) > 0 {
				s.joinOne(address, targets, failing)
			}
		}
		if requested != nil {
			close(requested)
		}
		if len(s.opt.Join) > 0 && s.countLivePeers() == 0 {
			backoff = min(backoff, time.Second) // no peers yet, so keep retrying quickly
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-time.After(backoff):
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
	s.wake.Notify()
	return s.requested
}

// liveAddresses returns the addresses of all live nodes, including this one, with the kind of port that Options.Join has.
// It does not resolve names.
func (s *Serf) liveAddresses() map[string]bool {
	out := make(map[string]bool)
	for _, m := range s.serf.Members() {
		switch {
		case m.Status != hserf.StatusAlive:
		case s.opt.Self.Tunnel:
			out[m.Tags[tagAddress]] = true
		default:
			out[net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port)))] = true
		}
	}
	return out
}

// joinOne tries all addresses of one seed. A failure is logged once until the seed recovers.
func (s *Serf) joinOne(address string, targets []string, failing map[string]bool) {
	if s.opt.Self.Tunnel {
		targets = []string{tunnelSeed + "/" + address}
	}
	_, err := s.serf.Join(targets, true)
	switch {
	case err == nil && failing[address]:
		s.opt.Log.Info("seed node reachable", "address", address)
	case err != nil && !failing[address]:
		s.opt.Log.Warn("seed node unreachable; retrying", "address", address,
			"error", s.joinErrorText(err))
	}
	failing[address] = err != nil
}

// countLivePeers counts the live nodes other than this one.
func (s *Serf) countLivePeers() int {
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

// joinErrorText formats a join error as one line.
func (s *Serf) joinErrorText(err error) string {
	text := strings.Join(strings.Fields(err.Error()), " ")
	text = strings.TrimPrefix(text, "1 error occurred: * ")
	port := "serf.listener (7946)"
	if s.opt.Self.Tunnel {
		port = "controller listener"
	}
	if errors.Is(err, io.EOF) || strings.HasSuffix(text, "EOF") {
		text += ": connection closed by peer. Check that the port is a node's " + port + "; that node's log " +
			"shows whether cluster.secret or the cluster ID differs"
	}
	return text
}
