package node

import (
	"errors"
	"maps"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// samples maps each series of a scrape, written as name and labels, to its value.
type samples map[string]float64

// scrape returns the node's metrics. In a synctest bubble it first waits until the node is idle, because many metrics
// are updated after the response is sent.
func scrape(t *testing.T, n *runningNode) samples {
	t.Helper()
	if timing.IsVirtual() {
		synctest.Wait()
	}
	return parseSamples(t, get(t, n, "/metrics"))
}

func parseSamples(t *testing.T, text string) samples {
	t.Helper()
	out := make(samples)
	for line := range strings.Lines(text) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
		series += "}"
		if value == "" {
			series, value, _ = strings.Cut(strings.TrimSpace(line), " ")
		}
		if strings.HasPrefix(line, "#") {
			continue
		}
		v, err := strconv.ParseFloat(value, 64)
		if err != nil {
			t.Fatalf("invalid series %q: %v", line, err)
		}
		out[series] = v
	}
	return out
}

// expect checks the values of the given series.
func (s samples) expect(t *testing.T, want samples) {
	t.Helper()
	for _, series := range slices.Sorted(maps.Keys(want)) {
		if got, ok := s[series]; !ok || got != want[series] {
			t.Errorf("%s is %v (%v), want %v", series, got, ok, want[series])
		}
	}
}

// names returns the names of Jocko's own metrics in the scrape.
func (s samples) names() map[string]bool {
	out := make(map[string]bool)
	for series := range s {
		name, _, _ := strings.Cut(series, "{")
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			name = strings.TrimSuffix(name, suffix)
		}
		if strings.HasPrefix(name, "jocko_") {
			out[name] = true
		}
	}
	return out
}

// runWithMetrics starts a node with an admin endpoint.
func runWithMetrics(t *testing.T, env Env, overrides config.Map) *runningNode {
	t.Helper()
	all := config.Map{"admin.listener": "127.0.0.1:0", "offsets.topic.num.partitions": "1"}
	maps.Copy(all, overrides)
	return run(t, env, all)
}

// runWithFaultyDir starts a node with two log dirs. Writes to the second fail once broken is set. Topics t and u
// each have one partition in each dir.
func runWithFaultyDir(t *testing.T) (n *runningNode, broken *atomic.Bool) {
	t.Helper()
	broken = new(atomic.Bool)
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		if op.Kind == vfs.OpDatasync && strings.HasSuffix(op.Path, ".log") {
			time.Sleep(time.Millisecond) // a flush must take virtual time to have a duration
		}
		if broken.Load() && op.Kind == vfs.OpWriteAt && strings.HasPrefix(op.Path, "/data2/") {
			return errors.New("input/output error")
		}
		return nil
	})
	n = runWithMetrics(t, Env{FS: fs}, config.Map{
		"log.dirs": "/data,/data2", "log.flush.interval.messages": "1",
	})
	cl := client(t, n)
	adm := kadm.NewClient(cl)
	for _, topic := range []string{"t", "u"} {
		if _, err := adm.CreateTopic(testContext(t), 2, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		for p := range int32(2) {
			if err := send(t, n, topic, p); err != nil {
				t.Fatal(err)
			}
		}
	}
	return n, broken
}

// send produces one record to a partition without retries.
func send(t *testing.T, n *runningNode, topic string, partition int32) error {
	t.Helper()
	cl := client(t, n, kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()),
		kgo.RecordRetries(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	r := &kgo.Record{Topic: topic, Partition: partition, Value: []byte("value")}
	return cl.ProduceSync(testContext(t), r).FirstErr()
}

// partitionInDir returns the partition of topic t that is in dir.
func partitionInDir(t *testing.T, n *runningNode, dir string) int32 {
	t.Helper()
	for p := range int32(2) {
		if n.dirs.Get(commitlog.TP{Topic: "t", Partition: p}).Dir() == dir {
			return p
		}
	}
	t.Fatalf("no partition of t is in %s", dir)
	return -1
}

// runWithSASLSSL starts a node that has the metrics of TLS and SASL.
func runWithSASLSSL(t *testing.T) *runningNode {
	t.Helper()
	ca, err := certs.NewAuthority("CA", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue("broker", time.Hour, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	return run(t, Env{}, config.Map{
		"admin.listener": "127.0.0.1:0", "listeners": "SASL_SSL://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-256",
		"ssl.keystore.certificate.chain": string(pair.Certificate), "ssl.keystore.key": string(pair.Key),
	})
}

// tempBucketURL returns the URL of a bucket in a temporary directory. A bucket is on the real file system, even if the node's logs are not.
func tempBucketURL(t *testing.T) string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(t.TempDir()), "/")
}

// After some activity, exactly the declared (and thus documented) metrics are exposed.
func TestScrapeHasEveryMetric(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, broken := runWithFaultyDir(t)
		cl := client(t, n)
		adm := kadm.NewClient(cl)
		commit(t, cl, "g", "t", 1)
		good := partitionInDir(t, n, "/data")
		if code := fetchOnce(t, n, "t", good, 0); code != 0 {
			t.Errorf("fetch returned error code %d", code)
		}
		adm.DeleteTopics(testContext(t), "no-such-topic") // its errors are counted
		bad := partitionInDir(t, n, "/data2")
		broken.Store(true)
		if err := send(t, n, "t", bad); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("produce to a failed disk: got %v, want KafkaStorageError", err)
		}
		fetchOnce(t, n, "t", bad, 0)
		limits := map[string]*string{"retention.bytes": kadm.StringPtr("1048576"), "retention.topic.bytes": kadm.StringPtr("2097152")}
		if _, err := adm.CreateTopic(testContext(t), 1, 1, limits, "limited"); err != nil {
			t.Fatal(err)
		}
		n.disks.Pass(t.Context())
		n.newReporter().CountOnly("serf", "packet") // TestFloodDisplacesOnlyItself causes real rejections

		exposed := scrape(t, n).names()
		maps.Copy(exposed, scrape(t, runWithSASLSSL(t)).names())
		withRegistry := run(t, Env{}, config.Map{"admin.listener": "127.0.0.1:0", "schema.registry.listener": "0", "remote.storage.url": tempBucketURL(t)})
		withRegistry.registry.Call(t.Context(), &protocol.CallSchemaRegistryRequest{Method: "GET", Target: "/subjects"})
		if err := withRegistry.controller.UpdateMirrors(t.Context(), func(*metadata.Image) ([]metadata.Record, error) {
			return []metadata.Record{&protocol.MirrorRecord{Name: "m", Id: protocol.UUID{1}, Paused: true}}, nil
		}); err != nil {
			t.Fatal(err)
		}
		tiered := map[string]*string{"remote.storage.enable": new("true")}
		if _, err := kadm.NewClient(client(t, withRegistry)).CreateTopic(testContext(t), 1, 1, tiered, "tiered"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second) // until the backup has begun
		maps.Copy(exposed, scrape(t, withRegistry).names())
		for _, m := range metrics.All() {
			if !exposed[m.Name] {
				t.Errorf("%s is declared but not exposed", m.Name)
			}
			delete(exposed, m.Name)
		}
		for name := range exposed {
			t.Errorf("%s is exposed but not declared", name)
		}
		if got := get(t, n, "/healthz"); strings.TrimSpace(got) != "ok" {
			t.Errorf("/healthz: %q", got)
		}
		get(t, n, "/readyz")
	})
}

// commit commits an offset of partition 0 for a group without members.
func commit(t *testing.T, cl *kgo.Client, group, topic string, at int64) {
	t.Helper()
	offsets := make(kadm.Offsets)
	offsets.AddOffset(topic, 0, at, -1)
	if err := kadm.NewClient(cl).CommitAllOffsets(testContext(t), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// fetchOnce sends one fetch request for a partition, and returns the error code for it.
func fetchOnce(t *testing.T, n *runningNode, topic string, partition int32, wait time.Duration) int16 {
	t.Helper()
	rq := kmsg.NewPtrFetchRequest()
	rq.MaxBytes, rq.MinBytes = 1<<20, 1
	rq.MaxWaitMillis = int32(wait.Milliseconds())
	ft := kmsg.NewFetchRequestTopic()
	ft.Topic = topic
	fp := kmsg.NewFetchRequestTopicPartition()
	fp.Partition, fp.PartitionMaxBytes, fp.CurrentLeaderEpoch = partition, 1<<20, -1
	ft.Partitions = append(ft.Partitions, fp)
	rq.Topics = append(rq.Topics, ft)
	cl := client(t, n, kgo.MaxVersions(kversion.V2_7_0()))
	rsp, err := rq.RequestWith(testContext(t), cl)
	if err != nil {
		t.Error(err)
		return -1
	}
	return rsp.Topics[0].Partitions[0].ErrorCode
}

// One of two log dirs fails.
func TestScrapeOfFailedDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, broken := runWithFaultyDir(t)
		before := scrape(t, n)
		before.expect(t, samples{
			"jocko_log_dirs": 2, "jocko_log_dirs_offline": 0, "jocko_partitions_offline": 0,
			"jocko_replicas_offline": 0, "jocko_replicas": 4, "jocko_leaders": 4,
			"jocko_topics": 2, "jocko_partitions": 4, "jocko_log_append_failures_total": 0,
			`jocko_log_dir_offline{dir="/data"}`: 0, `jocko_log_dir_offline{dir="/data2"}`: 0,
			`jocko_log_dir_logs{dir="/data"}`: 2, `jocko_log_dir_logs{dir="/data2"}`: 2,
			"jocko_log_segments": 4, "jocko_ready": 1, "jocko_produced_records_total": 4,
			"jocko_produce_failures_total": 0,
		})
		if before["jocko_log_flush_duration_seconds_count"] < 4 ||
			before["jocko_log_flush_duration_seconds_sum"] <= 0 {
			t.Error("flush count or duration was not recorded")
		}
		if before[`jocko_log_dir_log_bytes{dir="/data2"}`] <= 0 {
			t.Error("jocko_log_dir_log_bytes is not positive for a directory with records")
		}
		bad := partitionInDir(t, n, "/data2")
		broken.Store(true)
		if err := send(t, n, "t", bad); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("produce to a failed disk: got %v, want KafkaStorageError", err)
		}
		scrape(t, n).expect(t, samples{
			"jocko_log_dirs": 2, "jocko_log_dirs_offline": 1, "jocko_partitions_offline": 2,
			"jocko_replicas_offline": 2, "jocko_replicas": 4, "jocko_leaders": 2,
			`jocko_log_dir_offline{dir="/data"}`: 0, `jocko_log_dir_offline{dir="/data2"}`: 1,
			"jocko_log_append_failures_total": 1, "jocko_produce_failures_total": 1, "jocko_ready": 1,
			`jocko_partition_offline{partition="` + strconv.Itoa(int(bad)) + `",topic="t"}`:   1,
			`jocko_partition_offline{partition="` + strconv.Itoa(int(1-bad)) + `",topic="t"}`: 0,
		})
	})
}

// A group commits, lags, and gains a member.
func TestScrapeOfGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, nil)
		cl := client(t, n)
		createTopic(t, n, "t")
		produce(t, cl, "t", 0, 5)
		commit(t, cl, "g", "t", 2)
		m := scrape(t, n)
		m.expect(t, samples{
			`jocko_group_lag_records{group="g",topic="t"}`:                              3,
			`jocko_group_lag_max_records{group="g",topic="t"}`:                          3,
			`jocko_group_partition_lag_records{group="g",partition="0",topic="t"}`:      3,
			`jocko_group_partition_committed_offset{group="g",partition="0",topic="t"}`: 2,
			"jocko_offset_commits_total":                                                1,
			"jocko_group_offsets":                                                       1,
			`jocko_groups{state="Empty",type="classic"}`:                                1,
			// Absent states are reported as 0, or alerts on them would never resolve.
			`jocko_groups{state="Stable",type="classic"}`:  0,
			`jocko_groups{state="Stable",type="consumer"}`: 0,
			`jocko_group_members{type="classic"}`:          0, `jocko_group_members{type="consumer"}`: 0,
			`jocko_coordinator_loaded_bytes{coordinator="group"}`:             0,
			`jocko_coordinator_loading_partitions{coordinator="group"}`:       0,
			`jocko_coordinator_loading_partitions{coordinator="transaction"}`: 0,
		})
		member := joinGroup(t, n, kgo.DisableAutoCommit())
		member.awaitPartitions(1)
		scrape(t, n).expect(t, samples{
			`jocko_groups{state="Empty",type="classic"}`:   0,
			`jocko_groups{state="Stable",type="classic"}`:  1,
			`jocko_group_members{type="classic"}`:          1,
			"jocko_group_rebalance_duration_seconds_count": 1,
		})
		for range 3 {
			<-member.records
		}
		member.stop()
		scrape(t, n).expect(t, samples{
			`jocko_group_lag_records{group="g",topic="t"}`: 0,
			`jocko_groups{state="Stable",type="classic"}`:  0,
		})
	})
}

// A transaction is opened and then completed.
func TestScrapeOfTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, nil)
		createTopic(t, n, "t")
		cl := client(t, n, kgo.TransactionalID("x"))
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, cl, "t", 0, 1)
		open := scrape(t, n)
		open.expect(t, samples{
			"jocko_transactions_open": 1, `jocko_transactional_ids{state="Ongoing"}`: 1,
			"jocko_producer_ids": 1,
		})
		if err := cl.EndTransaction(testContext(t), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
		// EndTxn responds before the markers are written; the next transaction waits for them.
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, cl, "t", 1, 2)
		if err := cl.EndTransaction(testContext(t), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		if later := scrape(t, n); later["jocko_transactions_oldest_seconds"] >
			open["jocko_transactions_oldest_seconds"]+testTimeout.Seconds() {
			t.Error("first transaction is still reported as open after it ended")
		}
	})
}

// TestScrapeOfCompaction compacts a log of one key. It runs in real time, because compaction takes no virtual time.
func TestScrapeOfCompaction(t *testing.T) {
	n := runWithMetrics(t, Env{}, config.Map{"log.cleaner.backoff.ms": "1"})
	cl := client(t, n, kgo.ProducerBatchCompression(kgo.NoCompression()))
	policy, bytes := "compact", "1048576"
	_, err := kadm.NewClient(cl).CreateTopic(testContext(t), 1, 1, map[string]*string{
		"cleanup.policy": &policy, "segment.bytes": &bytes,
	}, "t")
	if err != nil {
		t.Fatal(err)
	}
	for range 12 {
		r := &kgo.Record{Topic: "t", Key: []byte("k"), Value: make([]byte, 200<<10)}
		if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	log := n.dirs.Get(commitlog.TP{Topic: "t"})
	if err := n.dirs.CleanNow(testContext(t), log); err != nil && log.Stats().Segments > 3 {
		t.Fatal(err) // otherwise the background cleaner was faster
	}
	// The cleaner's own run is counted after the log has changed.
	for ctx := testContext(t); scrape(t, n)["jocko_cleaner_runs_total"] == 0; runtime.Gosched() {
		if ctx.Err() != nil {
			t.Fatal("timed out waiting for a cleaner run to be counted")
		}
	}
	m := scrape(t, n)
	for _, series := range []string{
		"jocko_cleaner_runs_total", "jocko_cleaner_run_seconds_total",
		"jocko_cleaner_read_bytes_total", "jocko_cleaner_written_bytes_total",
		"jocko_cleaner_read_records_total", "jocko_cleaner_kept_records_total",
	} {
		if m[series] <= 0 {
			t.Errorf("%s after compaction: got %v, want > 0", series, m[series])
		}
	}
	if read, kept := m["jocko_cleaner_read_records_total"],
		m["jocko_cleaner_kept_records_total"]; kept >= read {
		t.Errorf("cleaner kept %v of %v records with the same key, want fewer", kept, read)
	}
	m.expect(
		t,
		samples{"jocko_cleaner_uncleanable_partitions": 0, "jocko_cleaner_failures_total": 0},
	)
	lastScan := m["jocko_cleaner_last_scan_timestamp_seconds"]
	if age := float64(time.Now().UnixMilli())/1000 - lastScan; age < 0 || age > testTimeout.Seconds() {
		t.Errorf("the cleaner's last scan was %v seconds ago", age)
	}
}

// Creating a topic appends to the metadata log.
func TestScrapeOfMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, nil)
		before := scrape(t, n)
		createTopic(t, n, "t")
		after := scrape(t, n)
		for _, series := range []string{
			"jocko_metadata_last_index", "jocko_metadata_committed_index",
			"jocko_metadata_applied_index",
			"jocko_metadata_applied_records_total", "jocko_metadata_propose_duration_seconds_count",
			"jocko_metadata_apply_duration_seconds_count", "jocko_topics", "jocko_partitions",
		} {
			if after[series] <= before[series] {
				t.Errorf("%s went from %v to %v, want an increase", series, before[series], after[series])
			}
		}
		after.expect(t, samples{
			"jocko_controller_active": 1, "jocko_controller_id": 1, "jocko_brokers": 1,
			"jocko_brokers_fenced": 0, "jocko_metadata_snapshot_bytes": 0,
			"jocko_metadata_snapshot_timestamp_seconds":                               0,
			`jocko_node_info{cluster_id="` + n.ClusterID() + `",node_id="1",rack=""}`: 1,
		})
		if after["jocko_metadata_log_bytes"] <= 0 || after["jocko_metadata_term"] <= 0 {
			t.Error("jocko_metadata_log_bytes or jocko_metadata_term is not positive")
		}
	})
}

// The test covers a first start, a start after a kill, and one after a clean shutdown. It runs in real time, because
// recovery takes no virtual time.
func TestScrapeOfRecovery(t *testing.T) {
	disk := vfs.NewMem()
	n := runWithMetrics(t, Env{FS: disk}, nil)
	scrape(t, n).expect(t, samples{
		"jocko_recovery_unclean": 0, "jocko_recovery_logs": 0, "jocko_recovery_bytes": 0,
	})
	produce(t, client(t, n), "t", 0, 20)
	size := float64(n.dirs.Get(commitlog.TP{Topic: "t"}).Size())

	left := disk.Crash(vfs.Written, 1)
	n = runWithMetrics(t, Env{FS: left}, nil)
	m := scrape(t, n)
	m.expect(t, samples{
		"jocko_recovery_unclean": 1, "jocko_recovery_logs": 1, "jocko_recovery_bytes": size,
	})
	if m["jocko_recovery_duration_seconds"] <= 0 ||
		m["jocko_start_duration_seconds"] < m["jocko_recovery_duration_seconds"] {
		t.Error("recovery duration is zero or exceeds the startup duration")
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	scrape(t, runWithMetrics(t, Env{FS: left}, nil)).expect(t, samples{
		"jocko_recovery_unclean": 0, "jocko_recovery_logs": 1, "jocko_recovery_bytes": 0,
	})
}

// A fetch that waits for records is counted in the purgatory.
func TestScrapeOfWaitingFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, nil)
		createTopic(t, n, "t")
		done := make(chan int16, 1)
		go func() { done <- fetchOnce(t, n, "t", 0, testTimeout) }()
		scrape(t, n).expect(t, samples{
			`jocko_purgatory_requests{api="Fetch"}`: 1, "jocko_requests_pending": 1, "jocko_responses_queued": 0,
		})
		if err := send(t, n, "t", 0); err != nil {
			t.Fatal(err)
		}
		if code := <-done; code != 0 {
			t.Errorf("fetch returned error code %d", code)
		}
		scrape(t, n).expect(t, samples{`jocko_purgatory_requests{api="Fetch"}`: 0, "jocko_requests_pending": 0})
	})
}

// Above the limits, per-topic, per-group and per-partition series appear only in totals.
func TestSeriesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := runWithMetrics(t, Env{}, config.Map{
			"metrics.partitions.max": "2", "metrics.topics.max": "1", "metrics.groups.max": "1",
		})
		cl := client(t, n)
		createTopic(t, n, "a")
		produce(t, cl, "a", 0, 1)
		scrape(t, n).expect(t, samples{
			"jocko_metrics_partition_series": 1, "jocko_metrics_topics_without_series": 0,
			`jocko_partition_log_end_offset{partition="0",topic="a"}`: 1,
			`jocko_partition_leader{partition="0",topic="a"}`:         1,
			`jocko_topic_produced_records_total{topic="a"}`:           1,
		})
		createTopic(t, n, "b")
		produce(t, cl, "b", 0, 1)
		commit(t, cl, "g1", "b", 0) // creates __consumer_offsets
		commit(t, cl, "g2", "a", 1)
		m := scrape(t, n)
		m.expect(t, samples{
			"jocko_metrics_partition_series": 0, "jocko_metrics_topics_without_series": 2,
			"jocko_metrics_groups_without_series": 1, "jocko_replicas": 3,
			`jocko_group_lag_records{group="g1",topic="b"}`: 1,
			`jocko_topic_produced_records_total{topic="a"}`: 1,
			"jocko_produced_records_total":                  2,
		})
		for series := range m {
			name, _, _ := strings.Cut(series, "{")
			if strings.HasPrefix(name, "jocko_partition_") ||
				strings.HasPrefix(name, "jocko_topic_") && strings.Contains(series, `topic="b"`) {
				t.Errorf("%s is exposed although it exceeds a series limit", series)
			}
		}
		kadm.NewClient(cl).DeleteTopics(testContext(t), "a")
		scrape(t, n).expect(t, samples{"jocko_produced_records_total": 2})
	})
}

func TestTieredTopicHasNoTimeUntilFull(t *testing.T) {
	for _, isTiered := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := runWithMetrics(t, Env{FS: vfs.NewVolatile()}, config.Map{
				"remote.storage.url": tempBucketURL(t), "log.remote.storage.enable": strconv.FormatBool(isTiered),
			})
			createTopic(t, n, "t")
			time.Sleep(time.Minute)
			produce(t, client(t, n), "t", 0, 1000)
			time.Sleep(time.Minute)
			if seconds := scrape(t, n)[`jocko_log_dir_full_seconds{dir="/data"}`]; math.IsInf(seconds, 1) != isTiered {
				t.Errorf("tiered: %v; full in %v seconds", isTiered, seconds)
			}
		})
	}
}

// A hung write delays a scrape for a bounded time, after which it returns the previous values. The test runs in real
// time, because the collection waits for a mutex.
func TestScrapeWhileDiskHangs(t *testing.T) {
	var hang atomic.Bool
	hung, release := make(chan struct{}), make(chan struct{})
	fs := vfs.NewFault(vfs.NewVolatile(), func(op vfs.Op) error {
		if hang.Load() && op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, "/t-0/") {
			hang.Store(false)
			close(hung)
			<-release
		}
		return nil
	})
	n := runWithMetrics(t, Env{FS: fs}, nil)
	createTopic(t, n, "t")
	produce(t, client(t, n), "t", 0, 3)
	before := scrape(t, n)
	before.expect(t, samples{"jocko_metrics_stale_sources": 0})
	hang.Store(true)
	done := make(chan error, 1)
	go func() { done <- send(t, n, "t", 0) }()
	<-hung
	m := scrape(t, n)
	if m["jocko_metrics_stale_sources"] == 0 {
		t.Error("scrape during a disk hang reports no stale source")
	}
	m.expect(t, samples{
		`jocko_log_dir_log_bytes{dir="/data"}`: before[`jocko_log_dir_log_bytes{dir="/data"}`],
		"jocko_partitions":                     1,
	})
	close(release)
	if err := <-done; err != nil {
		t.Error(err)
	}
	const bytes = `jocko_log_dir_log_bytes{dir="/data"}`
	// A scrape may join the collection that began during the hang.
	for deadline := time.Now().Add(testTimeout); m["jocko_metrics_stale_sources"] != 0 || m[bytes] <= before[bytes]; {
		if time.Now().After(deadline) {
			t.Fatal("scrape shows stale values after the disk recovered")
		}
		m = scrape(t, n)
	}
}
