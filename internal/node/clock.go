package node

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file supplies the node's timing.ExpiryClock with the time of the previous run and with the clocks of other nodes.

const (
	trustedTimeFile = "trusted-time"
	// trustedTimeInterval is far below timing.ClockTolerance, so that a quick restart does not look like a jump.
	trustedTimeInterval = 10 * time.Minute

	// The pause between comparisons grows from the first to the last, because the other nodes of a new cluster join within seconds.
	firstClockPause, lastClockPause = time.Second, time.Minute
	// comparedClocks is enough that one wrong clock cannot contradict a right one.
	comparedClocks   = 2
	readClockTimeout = 5 * time.Second
)

func (n *Node) trustedTimePath() string { return filepath.Join(n.raftDir(), trustedTimeFile) }

// loadTrustedTime returns the zero time if the file is missing or unusable. A wrong time can only delay retention, so it needs no checksum.
func (n *Node) loadTrustedTime() time.Time {
	_, isRestored := n.generation.Current() // Retention then waits for the operator instead.
	text, err := vfs.ReadFile(n.env.FS, n.trustedTimePath())
	if err != nil || isRestored || n.env.ForgetsProtections {
		return time.Time{}
	}
	stored, _ := time.Parse(time.RFC3339, strings.TrimSpace(string(text)))
	return stored
}

func (n *Node) storeTrustedTime(trusted time.Time) error {
	return vfs.WriteAtomic(vfs.Private(n.env.FS), n.trustedTimePath(), []byte(trusted.UTC().Format(time.RFC3339)+"\n"))
}

// watchClock compares the node's clock with others, and stores the trusted time, until ctx ends.
func (n *Node) watchClock(ctx context.Context) error {
	stored, state := n.loadTrustedTime(), timing.ClockTrusted
	for pause := firstClockPause; ; pause = min(2*pause, lastClockPause) {
		n.clock.Compare(n.readOtherClocks(ctx))
		now := n.clock.Read()
		if now.State != state && ctx.Err() == nil {
			n.logClock(now)
			state = now.State
		}
		isDue := !n.env.ForgetsProtections && now.Trusted.Sub(stored).Abs() >= trustedTimeInterval
		if isDue && n.storeTrustedTime(now.Trusted) == nil { // The metadata log reports a failure of this disk.
			stored = now.Trusted
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// readOtherClocks asks the live nodes that follow this one in the order of IDs, so that each node receives few requests.
func (n *Node) readOtherClocks(ctx context.Context) (readings []timing.ClockReading) {
	var later, earlier []metadata.BrokerID
	for b := range n.store.Image().Brokers() {
		switch {
		case b.Fenced || n.peers == nil:
		case b.ID > n.store.Self():
			later = append(later, b.ID)
		case b.ID < n.store.Self():
			earlier = append(earlier, b.ID)
		}
	}
	for _, id := range append(later, earlier...) {
		if reading, err := n.readClockOf(ctx, id); err == nil { // Version 1.0 does not know the request.
			readings = append(readings, reading)
		}
		if len(readings) == comparedClocks || ctx.Err() != nil {
			break
		}
	}
	return readings
}

func (n *Node) readClockOf(ctx context.Context, id metadata.BrokerID) (timing.ClockReading, error) {
	ctx, cancel := context.WithTimeout(ctx, readClockTimeout)
	defer cancel()
	response, err := n.transport.Call(ctx, id, new(protocol.ReadClockRequest))
	if err != nil {
		return timing.ClockReading{}, err
	}
	other := response.Message.(*protocol.ReadClockResponse)
	reading := timing.ClockReading{State: timing.ClockUnconfirmed, Wall: time.UnixMilli(other.TimeMs)}
	if other.IsTrusted {
		reading.State = timing.ClockTrusted
	}
	return reading, nil
}

func (n *Node) handleReadClock(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
	now := n.clock.Read()
	return &protocol.ReadClockResponse{TimeMs: now.Wall.UnixMilli(), IsTrusted: now.State == timing.ClockTrusted}, nil
}

func (n *Node) logClock(now timing.ClockReading) {
	switch now.State {
	case timing.ClockTrusted:
		n.env.Logger.Info("retention follows the clock again")
	case timing.ClockUnconfirmed:
		n.env.Logger.Info("clock has skipped ahead; retention ignores that until it is confirmed", "retention_time", now.Trusted.UTC())
	case timing.ClockContradicted:
		n.env.Logger.Warn("clock is ahead of the other nodes; retention follows theirs", "retention_time", now.Trusted.UTC())
	}
}

// listClockFault returns a fault if retention lags behind this broker's clock.
func (n *Node) listClockFault() []health.Fault {
	now := n.clock.Read()
	kind, remedy := health.ClockAhead, "Correct the wrong clock"
	switch now.State {
	case timing.ClockTrusted, timing.ClockBehind:
		return nil
	case timing.ClockUnconfirmed:
		kind, remedy = health.ClockUnconfirmed, "If the clock is right, retention catches up within an hour of the next produced record"
	}
	detail := fmt.Sprintf("its clock says %s, and its retention is at %s. %s",
		now.Wall.UTC().Format(time.RFC3339), now.Trusted.UTC().Format(time.RFC3339), remedy)
	return []health.Fault{{Kind: kind, Subject: health.Subject{Broker: int32(n.store.Self()), Detail: detail}}}
}
