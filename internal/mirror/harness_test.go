package mirror_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

type request = protocol.ManageMirrorRequest

// A side is a cluster with an administrator's client.
type side struct {
	*jockotest.Broker // the first
	t                 *testing.T
	brokers           []*jockotest.Broker
	login             []kgo.Opt
	wire              *kgo.Client
	adm               *kadm.Client
}

func newSide(t *testing.T, brokers []*jockotest.Broker, login ...kgo.Opt) *side {
	s := &side{Broker: brokers[0], t: t, brokers: brokers, login: login}
	s.Start()
	return s
}

// Start starts the brokers that are down, and replaces the client, whose connections they have broken.
func (s *side) Start() {
	for _, b := range s.brokers {
		b.Start()
	}
	s.wire = s.newClient()
	s.adm = kadm.NewClient(s.wire)
}

func (s *side) Restart() {
	s.Stop()
	s.Start()
}

// withPair runs a test on two standalone brokers in virtual time.
func withPair(t *testing.T, test func(t *testing.T, source, local *side), opts ...jockotest.Option) {
	synctest.Test(t, func(t *testing.T) {
		source := jockotest.Start(t, opts...)
		local := jockotest.Start(t, append(opts, jockotest.SameNetworkAs(source))...)
		test(t, newSide(t, []*jockotest.Broker{source}), newSide(t, []*jockotest.Broker{local}))
	})
}

func (s *side) addrs() (addrs []string) {
	for _, b := range s.brokers {
		addrs = append(addrs, b.Addr())
	}
	return addrs
}

func (s *side) newClient(opts ...kgo.Opt) *kgo.Client {
	base := []kgo.Opt{
		kgo.SeedBrokers(s.addrs()...), kgo.Dialer(s.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableClientMetrics(),
	}
	cl, err := kgo.NewClient(slices.Concat(envelope.Enable(), base, s.login, opts)...)
	s.must(err)
	s.t.Cleanup(cl.Close)
	return cl
}

func (s *side) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *side) mustDo(_ any, err error) {
	s.t.Helper()
	s.must(err)
}

// send writes one batch of "key=value", "value" or, for a tombstone, "key=" to partition 0.
func (s *side) send(cl *kgo.Client, topic string, values ...string) error {
	var records []*kgo.Record
	for _, v := range values {
		r := &kgo.Record{Topic: topic, Value: []byte(v), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(v[:1])}}}
		if key, value, hasKey := strings.Cut(v, "="); hasKey {
			r.Key = []byte(key)
			if value == "" {
				r.Value = nil
			}
		}
		records = append(records, r)
	}
	return cl.ProduceSync(s.t.Context(), records...).FirstErr()
}

// produce is send with a new producer.
func (s *side) produce(topic string, values ...string) {
	s.t.Helper()
	cl := s.newClient()
	defer cl.Close()
	s.must(s.send(cl, topic, values...))
}

// begin returns a producer with an open transaction.
func (s *side) begin(id, topic string, values ...string) *kgo.Client {
	s.t.Helper()
	cl := s.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	s.must(cl.BeginTransaction())
	s.must(s.send(cl, topic, values...))
	return cl
}

func (s *side) read(topic string, level kgo.IsolationLevel) (records []*kgo.Record) {
	cl := s.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 8*time.Second) // its first broker may be down
	defer cancel()
	for ctx.Err() == nil {
		records = append(records, cl.PollFetches(ctx).Records()...)
	}
	slices.SortStableFunc(records, func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })
	return records
}

// expectRecords compares the committed records with "offset:value offset:value".
func (s *side) expectRecords(topic, want string) {
	s.t.Helper()
	var got []string
	for _, r := range s.read(topic, kgo.ReadCommitted()) {
		got = append(got, fmt.Sprintf("%d:%s", r.Offset, r.Value))
	}
	expect(s.t, "records of "+topic, strings.Join(got, " "), want)
}

// expectCopy compares what consumers read on both sides, at both isolation levels.
func (s *side) expectCopy(source *side, topic string) {
	s.t.Helper()
	for _, level := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		var texts [2]strings.Builder
		for i, from := range []*side{s, source} {
			for _, r := range from.read(topic, level) {
				fmt.Fprintf(&texts[i], "%d/%d %d %q %q %q\n", r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)
			}
		}
		expect(s.t, "the source has records", texts[1].Len() > 0, true)
		expect(s.t, "records of "+topic, texts[0].String(), texts[1].String())
	}
}

func at(topic string, offset int64) kadm.Offsets {
	return kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: 7, Metadata: "m"}}.Offsets()
}

func (s *side) commit(group, topic string, offset int64) {
	s.t.Helper()
	s.must(s.adm.CommitAllOffsets(s.t.Context(), group, at(topic, offset)))
}

func (s *side) committed(group, topic string) kadm.OffsetResponse {
	s.t.Helper()
	offsets, err := s.adm.FetchOffsets(s.t.Context(), group)
	s.must(err)
	return offsets[topic][0]
}

func (s *side) trim(topic string, offset int64) error {
	deleted, err := s.adm.DeleteRecords(s.t.Context(), at(topic, offset))
	s.must(err)
	return deleted.Error()
}

func (s *side) setConfig(topic, name, value string) error {
	altered, err := s.adm.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	s.must(err)
	return altered[0].Err
}

func (s *side) config(topic, name string) string {
	described, err := s.adm.DescribeTopicConfigs(s.t.Context(), topic)
	s.must(err)
	configs := described[0].Configs
	return *configs[slices.IndexFunc(configs, func(c kadm.Config) bool { return c.Key == name })].Value
}

// try sends a request about the mirror "m".
func (s *side) try(action int8, edits ...func(*request)) (client.MirrorChange, error) {
	req := protocol.NewManageMirrorRequest()
	req.Action = action
	req.Name = "m"
	for _, edit := range edits {
		edit(req)
	}
	return client.ChangeMirror(s.t.Context(), client.Wrap(s.wire), req)
}

// do is try for a request that must succeed without blockers.
func (s *side) do(action int8, edits ...func(*request)) client.MirrorChange {
	s.t.Helper()
	change, err := s.try(action, edits...)
	s.must(err)
	expect(s.t, "blockers", fmt.Sprint(change.Blockers), "[]")
	return change
}

func (s *side) expectBlocked(reason string) {
	s.t.Helper()
	change, err := s.try(protocol.MirrorPromote)
	s.must(err)
	expectText(s.t, change.Blockers, reason)
}

func from(source *side) func(*request)     { return func(r *request) { r.Bootstrap = source.addrs() } }
func only(topics ...string) func(*request) { return func(r *request) { r.Topics = topics } }
func force(r *request)                     { r.Force = true }
func dryRun(r *request)                    { r.DryRun = true }
func adopt(r *request)                     { r.Adopt = 1 }

func (s *side) mirror(source *side, edits ...func(*request)) {
	s.t.Helper()
	s.do(protocol.MirrorCreate, append(edits, from(source))...)
	settle()
}

// whilePaused runs f while the mirror copies nothing.
func (s *side) whilePaused(f func()) {
	s.t.Helper()
	s.do(protocol.MirrorPause)
	f()
	s.do(protocol.MirrorResume)
	settle()
}

// settle lets a few rounds and retries pass.
func settle() { time.Sleep(10 * time.Second) }

func (s *side) status() client.Mirror {
	s.t.Helper()
	m, err := client.DescribeMirror(s.t.Context(), client.Wrap(s.wire), "m")
	s.must(err)
	return m
}

// expectState checks the mirror's state, a text in its status, and the causes in the health report.
func (s *side) expectState(state, text string, kinds ...health.Kind) {
	s.t.Helper()
	m := s.status()
	if m.State != state {
		s.t.Fatalf("want state %s: %+v", state, m)
	}
	expectText(s.t, m, text)
	report, err := client.CheckHealth(s.t.Context(), client.Wrap(s.wire))
	s.must(err)
	var got []health.Kind
	for _, c := range report.Causes {
		got = append(got, c.Kind)
	}
	if !slices.Equal(got, kinds) {
		s.t.Fatalf("want causes %v: %+v", kinds, report.Causes)
	}
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
	}
}

func expectText(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if text := fmt.Sprintf("%+v", got); !strings.Contains(text, part) {
			t.Fatalf("%q is not in %s", part, text)
		}
	}
}
