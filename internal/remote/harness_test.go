package remote_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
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

type change = protocol.RestoreTopicsRequest

// A site is a cluster in virtual time, with an administrator's client.
type site struct {
	*jockotest.Cluster
	t    *testing.T
	dir  string // its bucket, or ""
	wire *kgo.Client
	adm  *kadm.Client
}

const interval = 10 * time.Second

func fileURL(dir string) string { return "file:///" + strings.TrimPrefix(filepath.ToSlash(dir), "/") }

func startSite(t *testing.T, nodes int, dir string, opts ...jockotest.Option) *site {
	base := []jockotest.Option{jockotest.Config("backup.interval.ms", fmt.Sprint(interval.Milliseconds()))}
	if dir != "" {
		base = append(base, jockotest.Config("remote.storage.url", fileURL(dir)))
	}
	s := &site{Cluster: jockotest.StartCluster(t, nodes, append(base, opts...)...), t: t, dir: dir}
	s.connect()
	return s
}

func allowRestore(urls ...string) jockotest.Option {
	return jockotest.Config("remote.storage.restore.urls", strings.Join(urls, ","))
}

func withSite(t *testing.T, nodes int, test func(s *site), opts ...jockotest.Option) {
	synctest.Test(t, func(t *testing.T) { test(startSite(t, nodes, filepath.Join(t.TempDir(), "bucket"), opts...)) })
}

func (s *site) connect() {
	s.wire = s.newClient()
	s.adm = kadm.NewClient(s.wire)
}

func (s *site) newClient(opts ...kgo.Opt) *kgo.Client {
	cl := must(kgo.NewClient(append(append(envelope.Enable(), opts...), kgo.SeedBrokers(s.Addrs()...), kgo.Dialer(s.Dial), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond))...))
	s.t.Cleanup(cl.Close)
	return cl
}

// must panics, which shows the line of the caller.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func (s *site) expect(got any, want string) {
	s.t.Helper()
	if fmt.Sprint(got) != want {
		s.t.Fatalf("got  %v\nwant %s", got, want)
	}
}

func (s *site) expectText(got any, part string) {
	s.t.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		s.t.Fatalf("%q is not in %+v", part, got)
	}
}

// send writes one batch of records with the form "key" or "key=value" to partition 0. The former are tombstones.
func (s *site) send(cl *kgo.Client, topic, records string) {
	var batch []*kgo.Record
	for text := range strings.FieldsSeq(records) {
		key, value, _ := bytes.Cut([]byte(text), []byte("="))
		batch = append(batch, &kgo.Record{Topic: topic, Key: key, Value: value})
	}
	check(cl.ProduceSync(s.t.Context(), batch...).FirstErr())
}

func (s *site) produce(topic, records string) { s.send(s.newClient(), topic, records) }

func (s *site) beginTransaction(topic, records string) *kgo.Client {
	cl := s.newClient(kgo.TransactionalID(records), kgo.TransactionTimeout(10*time.Minute))
	check(cl.BeginTransaction())
	s.send(cl, topic, records)
	return cl
}

// read returns "offset:key" for each committed record.
func (s *site) read(topic string) (records []string) {
	cl := s.newClient(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	time.AfterFunc(2*time.Second, cl.Close)
	for fetches := (kgo.Fetches{}); !fetches.IsClientClosed(); fetches = cl.PollFetches(s.t.Context()) {
		fetches.EachRecord(func(r *kgo.Record) { records = append(records, fmt.Sprintf("%d:%s", r.Offset, r.Key)) })
	}
	return records
}

func offsetIn(topic string, offset int64) kadm.Offsets {
	return kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: -1, Metadata: "note"}}.Offsets()
}

func (s *site) deleteTopic(name string) { must(s.adm.DeleteTopic(s.t.Context(), name)) }

func (s *site) configure(topic, name, value string) {
	check(must(s.adm.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic))[0].Err)
}

func operate[R protocol.Message](s *site, request protocol.Message) (R, error) {
	return client.SendBackupOperation[R](s.t.Context(), client.Wrap(s.wire), request)
}

func (s *site) try(c change) (*protocol.RestoreTopicsResponse, error) {
	return operate[*protocol.RestoreTopicsResponse](s, &c)
}

// finish checks that an operation had no blockers, and leaves it time to finish.
func (s *site) finish(blockers []string) {
	s.t.Helper()
	s.expect(blockers, "[]")
	time.Sleep(2 * time.Second)
}

// do sends a restore.
func (s *site) do(c change) *protocol.RestoreTopicsResponse {
	s.t.Helper()
	result := must(s.try(c))
	s.finish(result.Blockers)
	return result
}

func (s *site) tryCheckpoint() (*protocol.CheckpointBackupResponse, error) {
	return operate[*protocol.CheckpointBackupResponse](s, new(protocol.CheckpointBackupRequest))
}

func (s *site) checkpoint() int64 {
	s.t.Helper()
	result := must(s.tryCheckpoint())
	s.finish(result.Blockers)
	return result.Checkpoint
}

// checkpointWithin requests a checkpoint, whose round the controller abandons after the timeout.
func (s *site) checkpointWithin(timeout time.Duration) protocol.Error {
	err := envelope.SendToController(s.t.Context(), s.wire.Broker(1),
		new(protocol.CheckpointBackupRequest), new(protocol.CheckpointBackupResponse), timeout)
	return protocol.Error(protocol.CodeOf(err))
}

func (s *site) tryReset() (*protocol.ResetBackupResponse, error) {
	return operate[*protocol.ResetBackupResponse](s, new(protocol.ResetBackupRequest))
}

func (s *site) reset() {
	s.t.Helper()
	s.finish(must(s.tryReset()).Blockers)
}

func (s *site) cancel(topics ...string) error {
	_, err := operate[*protocol.CancelRestoreResponse](s, &protocol.CancelRestoreRequest{Topics: topics})
	return err
}

func (s *site) acceptLoss(topic string) (lost []string) {
	s.t.Helper()
	result := must(operate[*protocol.AcceptTierLossResponse](s, &protocol.AcceptTierLossRequest{Topics: []string{topic}}))
	s.finish(result.Recoverable)
	return result.Lost
}

func (s *site) list() *protocol.ListBackupResponse {
	return must(operate[*protocol.ListBackupResponse](s, new(protocol.ListBackupRequest)))
}

// readCopy restores a topic under another name, and returns its records.
func (s *site) readCopy(topic string, checkpoint int64) []string {
	s.t.Helper()
	name := fmt.Sprint("copy", time.Now().Unix())
	s.do(change{Topics: []string{topic}, NewName: name, Checkpoint: checkpoint})
	defer s.deleteTopic(name)
	return s.read(name)
}

func (s *site) status(topics ...string) *protocol.DescribeBackupResponse {
	return must(client.DescribeBackup(s.t.Context(), client.Wrap(s.wire), topics...))
}

func (s *site) listCauses() (kinds []health.Kind) {
	for _, c := range must(client.CheckHealth(s.t.Context(), client.Wrap(s.wire))).Causes {
		kinds = append(kinds, c.Kind)
	}
	return kinds
}

// listObjects returns the files with records. Those of one chain are in order.
func (s *site) listObjects() []string {
	return must(filepath.Glob(filepath.Join(s.dir, "records", "*", "*", "*", "*", "*")))
}

func (s *site) duringOutage(f func()) {
	synctest.Wait()
	check(os.Rename(s.dir, s.dir+".away"))
	f()
	check(os.Rename(s.dir+".away", s.dir))
}

// blockUploads makes the uploads of a topic without objects fail, until the result is called.
func (s *site) blockUploads(topic string) (unblock func()) {
	id := protocol.UUID(must(s.adm.ListTopics(s.t.Context(), topic))[topic].ID)
	dir := filepath.Join(s.dir, "records", s.status().BackupId, id.String())
	check(os.MkdirAll(filepath.Dir(dir), 0o700))
	check(os.WriteFile(dir, nil, 0o600))
	return func() { check(os.Remove(dir)) }
}

func (s *site) describeHealth() string {
	return fmt.Sprintf("%+v", must(client.CheckHealth(s.t.Context(), client.Wrap(s.wire))))
}

// A reasonLog collects the reasons for which the brokers begin new chains of topic t.
type reasonLog struct {
	mu      sync.Mutex
	reasons []string
}

func (l *reasonLog) option() jockotest.Option {
	return jockotest.Logger(slog.New(slog.NewJSONHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug})))
}

// Write receives one line of the log.
func (l *reasonLog) Write(line []byte) (int, error) {
	var entry struct {
		Level, Topic, Reason string
		Chain                int64
	}
	if json.Unmarshal(line, &entry) == nil && entry.Topic == "t" && entry.Chain > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.reasons = append(l.reasons, entry.Level+" "+entry.Reason)
	}
	return len(line), nil
}

// last returns the level and the reason of the last new chain.
func (l *reasonLog) last() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reasons[len(l.reasons)-1]
}
