package records

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

// newConnect returns a Connect for a broker.
func newConnect(addr string, common ...kgo.Opt) Connect {
	return func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		o := client.Options{Seeds: []string{addr}, Timeout: 10 * time.Second, Name: "jocko-test", Version: "1"}
		c, err := client.Open(ctx, o, slices.Concat(common, opts)...)
		return c.Wire, err
	}
}

// startBroker starts a broker with the topic "t".
func startBroker(t *testing.T, partitions int) (*jockotest.Broker, Connect) {
	t.Helper()
	b := jockotest.Start(t, jockotest.InMemoryNetwork())
	b.CreateTopic("t", partitions)
	return b, newConnect(b.Addr(), kgo.Dialer(b.Dial))
}

func mustConnect(t *testing.T, connect Connect, opts ...kgo.Opt) client.Client {
	t.Helper()
	wire, err := connect(t.Context(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(wire.Close)
	return client.Wrap(wire)
}

// newPlan returns the defaults of `jocko produce t`.
func newPlan() *Plan {
	return &Plan{
		Topic: "t", Parser: LineParser{Partition: -1}, Delimiter: []byte("\n"), Acks: -1, Idempotent: true,
		Codec: kgo.NoCompression(), InFlight: 1, Linger: 5 * time.Millisecond, Deadline: 30 * time.Second,
		Timeout: 10 * time.Second,
	}
}

func runPipeline(t *testing.T, connect Connect, plan *Plan, input string) (acked int, err error) {
	t.Helper()
	p, err := OpenPipeline(t.Context(), connect, plan)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	err = p.Run(t.Context(), []io.Reader{strings.NewReader(input)}, []string{"test"})
	return int(p.Sent.Load()), err
}

// fillTopic produces n records without keys.
func fillTopic(t *testing.T, connect Connect, topic string, n int) {
	t.Helper()
	plan := newPlan()
	plan.Topic = topic
	if acked, err := runPipeline(t, connect, plan, strings.Repeat("x\n", n)); err != nil || acked != n {
		t.Fatalf("%d of %d acknowledged, %v", acked, n, err)
	}
}

// newConsumeOptions returns the defaults of `jocko consume t --exit`.
func newConsumeOptions() ConsumeOptions {
	return ConsumeOptions{
		Topics: TopicSelector{Names: []string{"t"}}, Start: Start{At: client.AtEarliest}, End: End{Now: true},
		MaxWait: 500 * time.Millisecond, Timeout: 10 * time.Second,
	}
}

func runConsumer(ctx context.Context, connect Connect, o ConsumeOptions, sink Sink) error {
	c, err := OpenConsumer(ctx, connect, o)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Run(ctx, sink)
}

// testSink collects the positions of records as topic/partition@offset.
type testSink struct {
	onWrite           func(*Record) error // optional
	onFlush           func() error        // optional; called only if there are buffered records
	buffered, flushed []string
}

func (s *testSink) Write(r *Record) error {
	s.buffered = append(s.buffered, fmt.Sprintf("%s/%d@%d", r.topic, r.partition, r.Offset))
	if s.onWrite == nil {
		return nil
	}
	return s.onWrite(r)
}

func (s *testSink) Flush() error {
	defer func() { s.buffered = nil }()
	if s.onFlush != nil && len(s.buffered) > 0 {
		if err := s.onFlush(); err != nil {
			return err
		}
	}
	s.flushed = append(s.flushed, s.buffered...)
	return nil
}
