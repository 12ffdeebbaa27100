package copier

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
	"github.com/travisjeffery/jocko/jockotest"
)

// site is a broker with a registry.
type site struct {
	*jockotest.Broker
	Cluster
	t *testing.T
}

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

func newSite(t *testing.T) *site {
	s := &site{Broker: jockotest.Start(t, jockotest.InMemoryNetwork(), jockotest.SchemaRegistry()), t: t}
	s.Cluster = s.connectWith(s.Dial)
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got the error %v, want one with %q", err, want)
	}
}

func (s *site) connectWith(dial dialFunc) Cluster {
	connect := func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		o := client.Options{Seeds: []string{s.Addr()}, Timeout: 10 * time.Second, Name: "jocko-test", Version: "1"}
		c, err := client.Open(ctx, o, append([]kgo.Opt{kgo.Dialer(dial)}, opts...)...)
		return c.Wire, err
	}
	wire, err := connect(s.t.Context(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(s.t, err)
	s.t.Cleanup(wire.Close)
	return Cluster{Admin: client.Wrap(wire), Connect: connect, Registry: schemaregistry.ForCluster(client.Wrap(wire))}
}

func (s *site) produce(topic string, all ...*kgo.Record) {
	for _, r := range all {
		r.Topic = topic
	}
	check(s.t, s.Admin.Wire.ProduceSync(s.t.Context(), all...).FirstErr())
}

func (s *site) register(subject, kind, text string, references ...schemaregistry.Reference) int {
	v, err := s.Registry.Register(s.t.Context(), subject, schemaregistry.Definition{Type: kind, Text: text, References: references})
	check(s.t, err)
	return v.ID
}

func (s *site) open(topic string) *TopicSource {
	source, err := OpenTopic(s.t.Context(), s.Cluster, records.ConsumeOptions{
		Topics: records.TopicSelector{Names: []string{topic}}, Start: records.Start{At: client.AtEarliest}, End: records.End{Now: true},
		Committed: true, Timeout: 10 * time.Second,
	})
	check(s.t, err)
	return source
}

func (s *site) newTarget(topic string) *TopicTarget {
	return &TopicTarget{Cluster: s.Cluster, Name: topic, IsSourceRegistry: func(bool) bool { return false }}
}

func newOptions() *Options { return &Options{OnNote: func(string) {}, OnWarning: func(string) {}} }

// copyTo returns the number of records that it has written.
func (s *site) copyTo(source Source, target *TopicTarget) (int64, error) {
	var counts Counts
	err := ToTopic(s.t.Context(), source, target, newOptions(), &counts)
	return counts.Written.Load(), err
}

type sinkFunc func(*records.Record)

func (f sinkFunc) Write(r *records.Record) error {
	f(r)
	return nil
}

func (f sinkFunc) Flush() error { return nil }

// read returns each partition's records as describe gives them, without those for which it returns "".
func (s *site) read(topic string, describe func(*records.Record) string) [][]string {
	source := s.open(topic)
	partitions := make([][]string, source.Describe().Partitions)
	check(s.t, source.Read(s.t.Context(), source.Select().Ranges, sinkFunc(func(r *records.Record) {
		if text := describe(r); text != "" {
			partitions[r.Partition()] = append(partitions[r.Partition()], text)
		}
	})))
	return partitions
}

// describeBytes covers everything but the offset. It tells null from empty.
func describeBytes(r *records.Record) string {
	timestamp, _ := r.Timestamp()
	return fmt.Sprintf("%d %q", timestamp, r.AppendFields(nil))
}

func expectEqual(t *testing.T, got, want [][]string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %d partitions, want %d", len(got), len(want))
	}
	for i := range want {
		if !slices.Equal(got[i], want[i]) {
			t.Fatalf("partition %d has %d records, want %d:\n%.600q\n%.600q", i, len(got[i]), len(want[i]), fmt.Sprint(got[i]), fmt.Sprint(want[i]))
		}
	}
}

// A fuse ends all traffic of a client after a number of writes, as if its process had been killed. The broker receives the last write.
type fuse struct{ remaining atomic.Int64 }

var errKilled = errors.New("killed")

func (f *fuse) wrap(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if f.remaining.Load() <= 0 {
			return nil, errKilled
		}
		conn, err := dial(ctx, network, addr)
		return fusedConn{conn, f}, err
	}
}

type fusedConn struct {
	net.Conn
	fuse *fuse
}

func (c fusedConn) Write(b []byte) (int, error) {
	if c.fuse.remaining.Add(-1) < 0 {
		return 0, errKilled
	}
	return c.Conn.Write(b)
}

func (c fusedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.fuse.remaining.Load() <= 0 {
		return 0, errKilled
	}
	return n, err
}
