package healthmonitor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// pollTimeout is how long a broker has to report its faults. It is shorter than a scrape waits for its sources.
	pollTimeout = 1500 * time.Millisecond
	// fencedPollTimeout is short, because most fenced brokers never answer.
	fencedPollTimeout = 200 * time.Millisecond
	// maxPollAge is how long a poll's result is reused while the metadata does not change. It bounds the load that
	// consoles and scrapes put on the brokers.
	maxPollAge = time.Second
)

// A poll asks all brokers for their faults.
type poll struct {
	index  uint64 // of the image that the brokers were asked to reach
	began  time.Time
	done   chan struct{}
	faults []health.Fault // set when done is closed
}

// polls lets concurrent and successive checks share a poll. At most one is in progress.
type polls struct {
	mu      sync.Mutex
	latest  *poll
	running bool
}

// pollBrokers returns the faults of the brokers in img. It fails only if ctx ends.
func (m *Monitor) pollBrokers(ctx context.Context, img *metadata.Image) ([]health.Fault, error) {
	called := time.Now()
	for {
		p, isCurrent := m.joinPoll(img, called)
		select {
		case <-p.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if isCurrent {
			return p.faults, nil
		}
	}
}

// joinPoll returns the latest poll, which it starts if necessary, and whether that is recent enough for a check of img
// that began at the given time. If it is not, the caller must wait for it and try again.
func (m *Monitor) joinPoll(img *metadata.Image, called time.Time) (_ *poll, isCurrent bool) {
	m.polls.mu.Lock()
	defer m.polls.mu.Unlock()
	if p := m.polls.latest; p != nil {
		isCurrent = p.index >= img.Index() && (m.polls.running || called.Sub(p.began) < maxPollAge)
		if isCurrent || m.polls.running {
			return p, isCurrent
		}
	}
	newest := m.Store.Image()
	p := &poll{index: newest.Index(), began: time.Now(), done: make(chan struct{})}
	m.polls.latest = p
	m.polls.running = true
	go m.runPoll(p, newest) // the other checks that join it must not depend on this caller's context
	return p, true
}

func (m *Monitor) runPoll(p *poll, img *metadata.Image) {
	ctx, cancel := context.WithTimeout(context.Background(), pollTimeout)
	defer cancel()
	brokers := slices.Collect(img.Brokers())
	faults := make([][]health.Fault, len(brokers))
	var wg sync.WaitGroup
	for i, b := range brokers {
		if b.Fenced {
			wg.Go(func() { faults[i] = m.pollFencedBroker(ctx, b.ID) })
		} else {
			wg.Go(func() { faults[i] = m.pollBroker(ctx, b.ID, p.index) })
		}
	}
	wg.Wait()
	p.faults = slices.Concat(faults...)
	m.polls.mu.Lock()
	defer m.polls.mu.Unlock()
	m.polls.running = false
	close(p.done)
}

// pollBroker returns the faults that a broker reports, or one that says why it has not.
func (m *Monitor) pollBroker(ctx context.Context, id metadata.BrokerID, index uint64) []health.Fault {
	resp, err := m.Nodes.Call(ctx, id, &protocol.DescribeFaultsRequest{MetadataOffset: int64(index)})
	if err == nil {
		return health.DecodeFaults(resp.Message.(*protocol.DescribeFaultsResponse))
	}
	f := health.Fault{Subject: health.Subject{Broker: int32(id)}}
	switch {
	case errors.Is(err, rpc.ErrUnreachable) && errors.Is(m.Probe(ctx, id), rpc.ErrDead):
		f.Kind = health.BrokerDown
		f.Detail = "its process is not running"
	case errors.Is(err, protocol.ErrBrokerNotAvailable):
		f.Kind = health.BrokerDown
		f.Detail = "it is starting"
	default:
		f.Kind = health.BrokerUnresponsive
		f.Detail = describeCallError(m.Store.Self(), err)
	}
	return []health.Fault{f}
}

// pollFencedBroker returns the failed disks of a fenced broker that still runs, because they may be why it is fenced.
func (m *Monitor) pollFencedBroker(ctx context.Context, id metadata.BrokerID) []health.Fault {
	ctx, cancel := context.WithTimeout(ctx, fencedPollTimeout)
	defer cancel()
	resp, err := m.Nodes.Call(ctx, id, new(protocol.DescribeFaultsRequest))
	if err != nil {
		return nil // the metadata already says that it is down
	}
	faults := health.DecodeFaults(resp.Message.(*protocol.DescribeFaultsResponse))
	return slices.DeleteFunc(faults, func(f health.Fault) bool { return f.Kind != health.DirOffline && f.Kind != health.DirStalled })
}

// describeCallError explains to an operator why a broker's call has failed.
func describeCallError(caller metadata.BrokerID, err error) string {
	switch {
	case errors.Is(err, rpc.ErrUnreachable):
		return fmt.Sprintf("broker %d cannot connect to it: %s", caller, protocol.Detail(err))
	case errors.Is(err, protocol.ErrNotController):
		return "it has resigned"
	}
	return fmt.Sprintf("it did not answer broker %d in time; it may be paused, overloaded, cut off or waiting for a disk", caller)
}
