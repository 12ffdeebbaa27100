package records

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// probePartitionMaxBytes is small, because a probe needs only the first record.
const probePartitionMaxBytes = 64 << 10

// prober determines why kgo returns no records. kgo retries failures silently and without limit, and does not report
// its position after batches that hold nothing to return: aborted transactions, and batches emptied by compaction.
type prober struct {
	fetcher      *fetcher
	decoder      decoder
	retryTimeout time.Duration
	failingSince time.Time // of the first failed probe since the last success; zero if there is none

	onWait   func(cause error) // nil unless the prober waits indefinitely
	notified bool              // onWait was called since the last success
}

func newProber(wire *kgo.Client, o ConsumeOptions) prober {
	f := newFetcher(wire, o.Committed, o.Timeout)
	f.partitionMaxBytes = probePartitionMaxBytes
	f.onNoResponse = o.OnNoResponse
	pr := prober{
		fetcher: f, retryTimeout: fetchRetryTimeout,
		decoder: decoder{committed: o.Committed, decompressor: kgo.DefaultDecompressor()},
	}
	if o.waitsIndefinitely() {
		pr.onWait = o.notifyWait
	}
	return pr
}

// probe fetches once at each position, and advances those that have an end to their next record. It returns a
// retriable error only if probes have failed for retryTimeout, and the prober does not wait indefinitely.
func (pr *prober) probe(ctx context.Context, positions []*position) error {
	for len(positions) > 0 {
		fetched, err := pr.fetcher.peek(ctx, positions)
		if err != nil {
			return pr.checkFailure(ctx, err)
		}
		positions = nil
		for p, in := range fetched {
			err := pr.decoder.decode(in, func(*Record) error { return ErrStop })
			switch {
			case errors.Is(err, ErrStop): // kgo will return this record.
			case err != nil:
				return err
			case p.end >= 0:
				p.offset = min(in.next, p.end)
				positions = append(positions, p)
			}
		}
		positions = pending(positions)
	}
	pr.failingSince = time.Time{}
	pr.notified = false
	return nil
}

// checkFailure returns nil if a failed probe should be repeated later.
func (pr *prober) checkFailure(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !IsRetriable(err):
		return err
	case pr.failingSince.IsZero():
		pr.failingSince = time.Now()
	case pr.onWait != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) && !errors.Is(err, kerr.UnknownTopicID):
		if !pr.notified && time.Since(pr.failingSince) > client.NoResponseDelay {
			pr.notified = true
			pr.onWait(err)
		}
	case time.Since(pr.failingSince) > pr.retryTimeout:
		return fmt.Errorf("gave up after %v: %w", pr.retryTimeout, err)
	}
	return nil
}

// faultFlag records that fetches may be failing. It is a hook, because kgo does not return connection errors.
type faultFlag struct{ raised atomic.Bool }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (f *faultFlag) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		f.raised.Store(true)
	}
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (f *faultFlag) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { f.raised.Store(true) }

// kgoReadBuffer is the size of the reads with which kgo waits for a response. A larger read is for the rest of one.
const kgoReadBuffer = 4 << 10

// transferMonitor detects responses in transit, because kgo is silent until one is complete. On a slow link, a probe
// would download their records again.
type transferMonitor struct {
	started, finished atomic.Int64 // reads above kgoReadBuffer
	checked           int64        // finished, at the last check
}

// check reports whether a large response has been in transit since the last call.
func (m *transferMonitor) check() bool {
	previous := m.checked
	m.checked = m.finished.Load()
	return m.started.Load() > previous
}

// dialLike returns the option that makes a client connect as wire does, but through the monitor.
func (m *transferMonitor) dialLike(wire *kgo.Client) kgo.Opt {
	dial := wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	return kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return monitoredConn{conn, m}, nil
	})
}

type monitoredConn struct {
	net.Conn
	monitor *transferMonitor
}

func (c monitoredConn) Read(b []byte) (int, error) {
	if len(b) > kgoReadBuffer {
		c.monitor.started.Add(1)
		defer c.monitor.finished.Add(1)
	}
	return c.Conn.Read(b)
}
