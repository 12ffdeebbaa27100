package remote_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
)

const earliest, latest, newest, earliestLocal = -2, -1, -3, -4

var fastRetention = jockotest.Config("log.retention.check.interval.ms", "1000")

// createTiered creates a topic that evicts each record a second after its timestamp.
func (s *site) createTiered(name string, opts ...jockotest.TopicOption) {
	s.CreateTopic(name, 1, append([]jockotest.TopicOption{
		jockotest.TopicConfig("remote.storage.enable", "true"), jockotest.TopicConfig("local.retention.ms", "1000"),
	}, opts...)...)
}

// spill writes each text as a batch, and waits until it is evicted in an object of its own.
func (s *site) spill(topic string, batches ...string) {
	s.t.Helper()
	for _, records := range batches {
		s.produce(topic, records)
		time.Sleep(4 * time.Second)
	}
	s.expect(s.lookUp(topic, earliestLocal), fmt.Sprint(s.lookUp(topic, latest)))
}

func (s *site) listOffset(topic string, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}
	return must(req.RequestWith(s.t.Context(), s.wire)).Topics[0].Partitions[0]
}

func (s *site) lookUp(topic string, timestamp int64) int64 {
	p := s.listOffset(topic, timestamp)
	check(kerr.ErrorForCode(p.ErrorCode))
	return p.Offset
}

func (s *site) trim(topic string, offset int64) {
	check(must(s.adm.DeleteRecords(s.t.Context(), offsetIn(topic, offset))).Error())
}

func (s *site) tryConfigure(topic string, pairs ...string) string {
	var changes []kadm.AlterConfig
	for _, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	return must(s.adm.AlterTopicConfigs(s.t.Context(), changes, topic))[0].ErrMessage
}

func (s *site) setDefault(name, value string) {
	check(must(s.adm.AlterBrokerConfigs(s.t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}))[0].Err)
}

// A follower is a consumer that may not reset its offset.
type follower struct {
	client  *kgo.Client
	records []string
}

func (s *site) follow(from int64, opts []kgo.Opt, topics ...string) *follower {
	start := make(map[string]map[int32]kgo.Offset)
	for _, topic := range topics {
		start[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().At(from)}
	}
	return &follower{client: s.newClient(append(opts, kgo.ConsumePartitions(start), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)}
}

// poll returns "offset:key" for all records so far, after consuming for a while.
func (f *follower) poll(d time.Duration) []string {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	for ctx.Err() == nil {
		fetches := f.client.PollFetches(ctx)
		if ctx.Err() == nil {
			check(fetches.Err())
		}
		fetches.EachRecord(func(r *kgo.Record) { f.records = append(f.records, fmt.Sprintf("%d:%s", r.Offset, r.Key)) })
	}
	return f.records
}

// The oracle is a topic with the same records on the disks.
func TestTieredTopicReadsLikeALocalOne(t *testing.T) {
	withSite(t, 3, func(s *site) {
		r := rand.New(rand.NewPCG(1, 2))
		s.CreateTopic("local", 1)
		s.createTiered("tiered")
		began := time.Now()
		var producers [3]*kgo.Client
		isOpen := make(map[*kgo.Client]bool)
		for i := range producers {
			producers[i] = s.newClient(kgo.TransactionalID(fmt.Sprint(i)), kgo.TransactionTimeout(10*time.Minute))
		}
		end := func(cl *kgo.Client) {
			check(cl.EndTransaction(s.t.Context(), r.IntN(2) == 0))
			delete(isOpen, cl)
			time.Sleep(100 * time.Millisecond) // for the markers
		}
		for step := range 150 {
			cl := producers[r.IntN(len(producers))]
			if !isOpen[cl] {
				check(cl.BeginTransaction())
				isOpen[cl] = true
			}
			value := make([]byte, []int{10, 1000, 150_000}[r.IntN(3)])
			at := time.Now().Add(-time.Duration(r.IntN(5000)) * time.Millisecond)
			for _, topic := range []string{"local", "tiered"} {
				key := fmt.Append(nil, step)
				check(cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Key: key, Value: value, Timestamp: at},
					&kgo.Record{Topic: topic, Key: key, Timestamp: at.Add(time.Second)}).FirstErr())
			}
			if r.IntN(3) == 0 {
				end(cl)
			}
			time.Sleep(time.Duration(r.IntN(600)) * time.Millisecond)
		}
		for _, cl := range producers {
			if isOpen[cl] {
				end(cl)
			}
		}

		compare := func() {
			t.Helper()
			start := s.lookUp("local", earliest)
			s.expect(s.lookUp("tiered", earliest), fmt.Sprint(start))
			for range 10 {
				from := start + r.Int64N(s.lookUp("local", latest)-start)
				level := []kgo.IsolationLevel{kgo.ReadCommitted(), kgo.ReadUncommitted()}[r.IntN(2)]
				opts := []kgo.Opt{kgo.FetchIsolationLevel(level), kgo.FetchMaxPartitionBytes([]int32{1, 200_000, 1 << 20}[r.IntN(3)])}
				s.expect(s.follow(from, opts, "tiered").poll(time.Second), fmt.Sprint(s.follow(from, opts, "local").poll(time.Second)))
			}
			for range 100 {
				at := began.UnixMilli() + r.Int64N(time.Since(began).Milliseconds()) - 5000
				s.expect(s.lookUp("tiered", at), fmt.Sprint(s.lookUp("local", at)))
			}
			s.expect(s.lookUp("tiered", newest), fmt.Sprint(s.lookUp("local", newest)))
		}
		compare()
		s.expect(s.lookUp("tiered", earliestLocal), fmt.Sprint(s.lookUp("local", latest)))
		s.trim("local", 101)
		s.trim("tiered", 101)
		s.Stop()
		s.Start()
		time.Sleep(interval)
		compare()
		s.expect(s.listCauses(), "[]")
	}, fastRetention)
}

func TestUnreadableObjectStopsConsumersAtIt(t *testing.T) {
	for name, change := range map[string]func(object []byte) []byte{
		"is missing":       func([]byte) []byte { return nil },
		"block at byte 0":  func(b []byte) []byte { return slices.Concat(b[:30], []byte{^b[30]}, b[31:]) },
		"index has a wron": func(b []byte) []byte { return b[:len(b)-1] },
	} {
		withSite(t, 1, func(s *site) {
			s.createTiered("t")
			s.spill("t", "a", "b", "c")
			path := s.listObjects()[1]
			object := must(os.ReadFile(path))
			check(os.Remove(path))
			if changed := change(object); changed != nil {
				check(os.WriteFile(path, changed, 0o600))
			}

			f := s.follow(0, nil, "t")
			s.expect(f.poll(3*interval), "[0:a]")
			s.expect(s.follow(2, nil, "t").poll(time.Second), "[2:c]")
			s.expect(s.listCauses(), "[tier-unreadable]")
			s.expectText(s.describeHealth(), name)
			check(os.WriteFile(path, object, 0o600))
			s.expect(f.poll(interval), "[0:a 1:b 2:c]")
			s.expect(s.listCauses(), "[]")
		}, fastRetention)
	}
}

func TestLostObjectIsReportedWithoutAConsumer(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a", "b", "c")
		check(os.Remove(s.listObjects()[1]))
		s.checkpoint()
		s.expect(s.listCauses(), "[tier-unreadable]")
		s.spill("t", "d")
		s.expect(s.follow(0, nil, "t").poll(time.Second), "[0:a]")

		s.trim("t", 2)
		s.checkpoint()
		s.expect(s.listCauses(), "[]")
		s.expect(s.read("t"), "[2:c 3:d]")
	}, fastRetention)
}

func TestOutageAffectsOnlyEvictedRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("local", 1)
		s.createTiered("t")
		s.spill("t", "a b")
		var f *follower
		s.duringOutage(func() {
			f = s.follow(0, nil, "t", "local")
			f.poll(interval)
			s.produce("local", "x")
			s.expect(f.poll(time.Second), "[0:x]")
			s.expect(kerr.ErrorForCode(s.listOffset("t", 0).ErrorCode), kerr.KafkaStorageError.Error())

			s.produce("t", "c")
			f.poll(4 * interval)
			s.expect(s.lookUp("t", earliestLocal), "2")
			s.expect(s.follow(2, nil, "t").poll(time.Second), "[2:c]")
			s.expect(s.listCauses(), "[tier-unreadable tier-upload-failing backup-failing]")
		})
		s.expect(f.poll(4*interval), "[0:x 0:a 1:b 2:c]")
		s.expect(s.listCauses(), "[]")
		s.duringOutage(func() { s.trim("t", 1) })
		s.expect(s.read("t"), "[1:b 2:c]")
	}, fastRetention)
}

func TestTieredRecordsOutlastTheBackupsSettings(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("local.retention.ms", "1000"), jockotest.TopicConfig("backup.enable", "false"))
		s.CreateTopic("compacted", 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("local.retention.ms", "1000"))
		s.produce("t", "a")
		s.produce("compacted", "a")
		s.checkpoint()
		s.setDefault("log.remote.storage.enable", "true")
		s.spill("t", "b")
		s.expect(s.lookUp("compacted", earliestLocal), "0")
		s.setDefault("log.remote.storage.enable", "false")
		s.spill("t", "c")
		s.expectText(s.tryConfigure("t", "cleanup.policy=compact"), "only supports")
		s.expectText(s.tryConfigure("t", "remote.storage.enable=false"), "invalid to disable")

		s.reset()
		s.spill("t", "d")
		time.Sleep(10 * interval)
		s.expect(s.read("t"), "[0:a 1:b 2:c 3:d]")
		s.expect(s.readCopy("t", 0), "[0:a 1:b 2:c 3:d]")
		s.expect(s.listCauses(), "[]")
	}, fastRetention, jockotest.Config("backup.retention.ms", "1000"))
}

func TestRemovedURLDropsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data, dir := jockotest.Dir(t.TempDir()), filepath.Join(t.TempDir(), "bucket")
		s := startSite(t, 1, dir, data, fastRetention)
		s.createTiered("t")
		s.spill("t", "a")
		for _, other := range []string{"", t.TempDir()} {
			s.Stop()
			s = startSite(t, 1, other, data, fastRetention)
			s.produce("t", "b")
			s.expect(s.follow(0, nil, "t").poll(2*interval), "[]")
			s.expect(s.lookUp("t", earliest), "0")
			s.expect(s.lookUp("t", earliestLocal), "1")
			s.expectText(s.listCauses(), "tier-unreadable tier-upload-failing")
			s.expect(s.tryConfigure("t", "retention.ms=1000000"), "")
		}
		s.Stop()
		s = startSite(t, 1, dir, data, fastRetention)
		s.expect(s.read("t"), "[0:a 1:b 2:b]")
	})
}

func TestRetentionAppliesToTheBucket(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a", "b", "c", "d")
		s.configure("t", "retention.ms", "15000")
		time.Sleep(2 * time.Second)
		s.expect(s.lookUp("t", earliest), "1")
		s.configure("t", "retention.ms", "-1")
		s.configure("t", "retention.bytes", "100")
		time.Sleep(2 * time.Second)
		s.expect(s.read("t"), "[2:c 3:d]")
		time.Sleep(5 * interval)
		s.expect(len(s.listObjects()), "2")
	}, fastRetention, jockotest.Config("backup.retention.ms", "20000"))
}

func TestDisablingNeedsConsent(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a")
		s.expectText(s.tryConfigure("t", "remote.log.copy.disable=true"), "identical")
		s.expect(s.tryConfigure("t", "remote.log.copy.disable=true", "local.retention.ms=-2"), "")
		s.produce("t", "b")
		s.expectText(s.tryConfigure("t", "remote.storage.enable=false"), "invalid to disable")
		s.expect(s.read("t"), "[0:a 1:b]")
		s.expect(s.tryConfigure("t", "remote.storage.enable=false", "remote.log.delete.on.disable=true", "local.retention.ms=1"), "")
		time.Sleep(2 * interval)
		s.expect(s.read("t"), "[1:b]")

		s.expect(s.tryConfigure("t", "remote.storage.enable=true", "remote.log.copy.disable=false"), "")
		s.spill("t", "c")
		s.expect(s.read("t"), "[1:b 2:c]")
	}, fastRetention)
}

func TestUncleanLeaderContinuesAfterTheBucket(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t", jockotest.ReplicationFactor(2), jockotest.TopicConfig("unclean.leader.election.enable", "true"),
			jockotest.TopicConfig("min.insync.replicas", "1"), jockotest.TopicConfig("local.retention.ms", "-2"))
		s.produce("t", "a")
		replicas := must(s.adm.ListTopics(s.t.Context(), "t"))["t"].Partitions[0].Replicas
		leader, stale := s.Brokers[replicas[0]-1], s.Brokers[replicas[1]-1]
		stale.Stop()
		s.produce("t", "b")
		open := s.beginTransaction("t", "undecided")
		s.connect()
		s.checkpoint()
		s.produce("t", "lost")
		leader.Kill()
		stale.Start()
		time.Sleep(6 * interval)

		s.produce("t", "c") // Offset 3 is the marker that aborts the open transaction.
		s.expect(s.read("t"), "[0:a 1:b 4:c]")
		leader.Start()
		s.abort(open)
		s.connect()
		s.checkpoint()
		time.Sleep(3 * interval)
		stale.Stop()
		s.expect(s.read("t"), "[0:a 1:b 4:c]")
	}, fastRetention)
}

const smallDisk = 16 << 20

// fill writes numbered records of 10 kB, and returns how many the brokers have accepted in time.
func (s *site) fill(topic string, count int, timeout time.Duration) (accepted int) {
	cl := s.newClient(kgo.ProducerBatchMaxBytes(100_000), kgo.MaxBufferedRecords(50))
	defer cl.Close()
	defer time.AfterFunc(timeout, cl.Close).Stop()
	for ; accepted < count; accepted += 10 {
		var batch []*kgo.Record
		for i := range 10 {
			batch = append(batch, &kgo.Record{Topic: topic, Key: fmt.Append(nil, accepted+i), Value: make([]byte, 10_000)})
		}
		if cl.ProduceSync(s.t.Context(), batch...).FirstErr() != nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return accepted
}

func (s *site) expectNumbered(topic string, count int) {
	s.t.Helper()
	records := s.follow(0, nil, topic).poll(2 * time.Second)
	s.expect(len(records), fmt.Sprint(count))
	for i, r := range records {
		s.expect(r, fmt.Sprintf("%d:%d", i, i))
	}
}

func TestFullDiskEvictsBeforeItDeletesOrRejects(t *testing.T) {
	for _, ceiling := range []string{"100", "85"} {
		withSite(t, 3, func(s *site) {
			const count = 4 * smallDisk / 100_000 * 10
			s.CreateTopic("local", 1)
			s.CreateTopic("t", 1, jockotest.TopicConfig("remote.storage.enable", "true"))
			s.expect(s.fill("local", 500, time.Minute), "500")
			s.expect(s.fill("t", count, time.Minute), fmt.Sprint(count))
			s.Brokers[1].Kill()
			s.Brokers[1].LoseDisk()
			s.Brokers[1].Start()
			s.connect()
			time.Sleep(6 * interval)
			s.expect(s.listCauses(), "[]")
			s.expectNumbered("local", 500)
			s.expectNumbered("t", count)

			s.checkpoint()
			s.do(change{Topics: []string{"t"}, NewName: "copy"})
			time.Sleep(6 * interval)
			s.expectNumbered("copy", count)
		}, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)), jockotest.Config("log.retention.disk.usage.percent", ceiling))
	}
}

func TestOutageHoldsProducersBackOnlyOnAFullDisk(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("remote.storage.enable", "true"))
		time.Sleep(interval)
		s.duringOutage(func() {
			accepted := s.fill("t", 10_000, time.Minute)
			s.expect(accepted*10_000 > smallDisk*8/10 && accepted*10_000 < smallDisk, "true")
			s.expectText(s.describeHealth(), "cannot be evicted from the disk until the records are uploaded")
		})
		s.expect(s.fill("t", 3000, 2*time.Minute), "3000")
		s.expect(s.lookUp("t", earliest), "0")
	}, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)))
}

func TestRestoredTieredTopicStaysInTheBackup(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a", "b")
		s.checkpoint()
		// The restore waits for this object, while checkpoints leave the topic out.
		path := s.listObjects()[1]
		object := must(os.ReadFile(path))
		check(os.WriteFile(path, make([]byte, len(object)), 0o600))
		s.do(change{Topics: []string{"t"}, NewName: "restored"})
		time.Sleep(10 * interval)
		check(os.WriteFile(path, object, 0o600))
		s.do(change{Topics: []string{"t"}, NewName: "restored"})
		s.spill("restored", "c")
		s.checkpoint()
		s.deleteTopic("restored")
		s.checkpoint()
		s.expect(s.readCopy("restored", 0), "[0:a 1:b 2:c]")
	}, fastRetention, jockotest.Config("backup.retention.ms", "50000"))
}

func TestDeletedFilesOfUploadedRecordsAreNoLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data := t.TempDir()
		s := startSite(t, 1, filepath.Join(t.TempDir(), "bucket"), jockotest.Dir(data))
		s.createTiered("t", jockotest.TopicConfig("local.retention.ms", "-2"), jockotest.TopicConfig("segment.ms", "1"))
		deleteSealed := func() {
			time.Sleep(interval)
			files := must(filepath.Glob(filepath.Join(data, "*", "t-0", "*.log")))
			for _, name := range files[:len(files)-1] {
				check(os.Remove(name))
			}
			time.Sleep(3 * interval)
		}
		produce := func(keys string) {
			for key := range strings.FieldsSeq(keys) {
				s.produce("t", key)
				time.Sleep(time.Second)
			}
		}
		produce("a b c")
		deleteSealed()
		s.expect(s.lookUp("t", earliestLocal), "2")
		s.expect(s.listCauses(), "[]")

		s.duringOutage(func() {
			produce("lost d")
			deleteSealed()
		})
		time.Sleep(4 * interval)
		s.expect(s.follow(0, nil, "t").poll(time.Second), "[0:a 1:b 2:c 4:d]")
		s.expect(s.listCauses(), "[records-lost]")
		s.expect(s.readCopy("t", 0), "[0:a 1:b 2:c 4:d]")
	})
}

func TestQuietPartitionWithManyObjects(t *testing.T) {
	withSite(t, 1, func(s *site) {
		const count = 600 // several pages
		s.createTiered("t")
		cl := s.newClient()
		began := time.Now()
		for i := range count {
			s.send(cl, "t", fmt.Sprint(i))
			time.Sleep(time.Until(began.Add(time.Duration(i+1) * 2 * time.Second)))
		}
		time.Sleep(interval)
		s.expect(len(s.listObjects()), fmt.Sprint(count))
		for _, i := range []int64{400, 599, 0, 256} {
			s.expect(cmp.Or(s.follow(i, nil, "t").poll(time.Second)...), fmt.Sprintf("%d:%d", i, i))
			s.expect(s.lookUp("t", began.UnixMilli()+i*2000), fmt.Sprint(i))
		}
		s.expectNumbered("t", count)
	}, fastRetention)
}

// As on Kafka, tools expect records below the high watermark even if they do not wait for new ones.
func TestFetchWithoutAWaitGetsEvictedRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a")
		req := kmsg.NewPtrFetchRequest()
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1
		id := must(s.adm.ListTopics(s.t.Context(), "t"))["t"].ID
		req.Topics = []kmsg.FetchRequestTopic{{TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		resp := must(req.RequestWith(s.t.Context(), s.wire.Broker(1)))
		s.expect(len(resp.Topics[0].Partitions[0].RecordBatches) > 0, "true")
	}, fastRetention)
}

func TestShareGroupReadsEvictedRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		aborted := s.beginTransaction("t", "aborted")
		s.produce("t", "a")
		s.abort(aborted)
		s.spill("t", "b")
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "share.auto.offset.reset", Value: new("by_duration:PT1H")}, {Name: "share.isolation.level", Value: new("read_committed")},
			},
		}}
		s.expect(must(req.RequestWith(s.t.Context(), s.wire)).Resources[0].ErrorCode, "0")

		f := &follower{client: s.newClient(kgo.ShareGroup("g"), kgo.ConsumeTopics("t"))}
		s.duringOutage(func() {
			ctx, cancel := context.WithTimeout(s.t.Context(), 2*interval)
			defer cancel()
			for ctx.Err() == nil {
				s.expect(f.client.PollFetches(ctx).NumRecords(), "0")
				time.Sleep(time.Second)
			}
		})
		s.expect(f.poll(2*interval), "[1:a 3:b]")
	}, fastRetention)
}

// Kafka's rules would reject these configs if the restore set remote.storage.enable beside them.
func TestRestoreAdaptsTheConfigsOfATieredTopic(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("retention.ms", "600000"), jockotest.TopicConfig("remote.log.copy.disable", "true"))
		s.produce("t", "a")
		s.checkpoint()
		s.do(change{Topics: []string{"t"}, NewName: "original", OriginalRetention: true})
		s.expect(s.read("original"), "[0:a]")
		s.expect(s.readCopy("t", 0), "[0:a]")
	}, jockotest.Config("log.remote.storage.enable", "true"), jockotest.Config("log.local.retention.ms", "3600000"))
}

func TestFullDiskEvictsActiveSegments(t *testing.T) {
	withSite(t, 1, func(s *site) {
		const partitions, valueSize = 200, smallDisk / 100 // less than the smallest segment
		s.CreateTopic("t", partitions, jockotest.TopicConfig("remote.storage.enable", "true"))
		cl := s.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
		for p := range int32(partitions) {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
			stop := context.AfterFunc(ctx, cl.Close)
			check(cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, valueSize)}).FirstErr())
			stop()
			cancel()
		}
	}, jockotest.Config("log.dir.capacity.bytes", fmt.Sprint(smallDisk)))
}

// A lost mount leaves an empty directory.
func TestNothingIsEvictedIntoAMountPoint(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a")
		s.duringOutage(func() {
			check(os.Mkdir(s.dir, 0o700))
			s.produce("t", "b")
			time.Sleep(4 * time.Second)
			check(os.RemoveAll(s.dir))
		})
		s.spill("t", "c")
		s.Stop()
		s.Start()
		s.expect(s.follow(0, nil, "t").poll(2*time.Second), "[0:a 1:b 2:c]")
	}, fastRetention, jockotest.Config("backup.interval.ms", "300000"))
}

func TestDefaultsDeleteNoTieredRecords(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.setDefault("log.remote.storage.enable", "true")
		s.CreateTopic("t", 1, jockotest.TopicConfig("local.retention.ms", "1000"), jockotest.TopicConfig("remote.log.delete.on.disable", "true"),
			jockotest.TopicConfig("segment.ms", "1000"), jockotest.TopicConfig("min.cleanable.dirty.ratio", "0.01"))
		s.spill("t", "a")
		s.configure("t", "local.retention.ms", "-1")
		s.expectText(s.tryConfigure("t", "cleanup.policy=compact"), "remote.storage.enable=false")
		s.setDefault("log.remote.storage.enable", "false")
		s.setDefault("log.cleanup.policy", "compact")
		for range 3 {
			s.produce("t", "a")
			time.Sleep(time.Minute)
		}
		s.expect(s.read("t"), "[0:a 1:a 2:a 3:a]")
	}, fastRetention)
}

func TestCompactedValuesDoNotReturn(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.CreateTopic("t", 1, jockotest.TopicConfig("cleanup.policy", "compact"), jockotest.TopicConfig("segment.ms", "1000"),
			jockotest.TopicConfig("min.cleanable.dirty.ratio", "0.01"))
		s.upload("t", "key=old", "key=new", "other=1", "last=1")
		time.Sleep(time.Minute)
		const want = "[1:key 2:other 3:last]"
		s.expect(s.read("t"), want)
		s.expect(s.tryConfigure("t", "cleanup.policy=delete", "remote.storage.enable=true"), "")
		s.evictAll("t")
		s.expect(s.read("t"), want)
	}, fastRetention)
}

func TestTieringAgainUploadsIntoTheNewChain(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.TopicConfig("backup.enable", "false"))
		s.upload("t", "a")
		s.expect(s.tryConfigure("t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"), "")
		time.Sleep(3 * interval)
		s.configure("t", "remote.storage.enable", "true")
		s.produce("t", "b")
		s.evictAll("t")
		s.expect(s.read("t"), "[0:a 1:b]")
	}, fastRetention)
}

// The follower has evicted more than the leader, and is down when tiering ends.
func TestStartAfterDisablingSurvivesAnElection(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.ReplicationFactor(2), jockotest.TopicConfig("min.insync.replicas", "1"))
		leader, follower := s.listReplicas("t")
		s.upload("t", "a")
		change := []kadm.AlterConfig{{Name: "log.local.retention.ms", Value: new("1000")}}
		check(must(s.adm.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: "local.retention.ms", Op: kadm.DeleteConfig}}, "t"))[0].Err)
		check(must(s.adm.AlterBrokerConfigs(s.t.Context(), change, int32(slices.Index(s.Brokers, follower)+1)))[0].Err)
		time.Sleep(interval)
		s.expect(s.lookUp("t", earliestLocal), "0")
		follower.Stop()
		leader.Stop()
		leader.Start()
		s.connect()
		time.Sleep(interval)
		s.produce("t", "b")
		s.expect(s.tryConfigure("t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"), "")
		time.Sleep(interval)
		s.expect(s.read("t"), "[1:b]")

		follower.Start()
		time.Sleep(3 * interval)
		leader.Stop()
		s.expect(s.read("t"), "[1:b]")
	}, fastRetention)
}

func TestFollowerServesEvictedRecords(t *testing.T) {
	withSite(t, 3, func(s *site) {
		s.createTiered("t")
		s.spill("t", "a")
		topic := must(s.adm.ListTopics(s.t.Context(), "t"))["t"]
		for _, id := range topic.Partitions[0].Replicas {
			req := kmsg.NewPtrFetchRequest()
			partition := kmsg.NewFetchRequestTopicPartition()
			partition.PartitionMaxBytes = 1
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
			resp := must(req.RequestWith(s.t.Context(), s.wire.Broker(int(id))))
			s.expect(len(resp.Topics[0].Partitions[0].RecordBatches) > 0, "true")
		}
	}, fastRetention)
}

func TestExpiredRecordsLeaveTheDiskDuringAnOutage(t *testing.T) {
	for name, value := range map[string]string{"retention.ms": "30000", "retention.bytes": "50"} {
		withSite(t, 1, func(s *site) {
			s.createTiered("t", jockotest.TopicConfig("segment.ms", "1000"))
			s.spill("t", "a")
			s.duringOutage(func() {
				s.produce("t", "b")
				time.Sleep(20 * time.Second)
				s.produce("t", "c")
				s.expect(s.tryConfigure("t", name+"="+value), "")
				time.Sleep(15 * time.Second)
				s.expect(s.lookUp("t", earliestLocal), "2")
				s.expect(s.read("t"), "[2:c]")
				s.configure("t", name, "-1")
			})
			time.Sleep(4 * interval)
			s.spill("t", "d")
			s.expect(s.read("t"), "[2:c 3:d]")
		}, fastRetention)
	}
}

func TestSizeLimitHoldsAfterSmallRecordsAreDeleted(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t")
		s.spill("t", strings.Repeat("x ", 10_000))
		s.fill("t", 200, time.Minute)
		time.Sleep(interval)
		s.trim("t", 10_000)
		s.configure("t", "retention.bytes", "500000")
		time.Sleep(interval)
		kept := s.lookUp("t", latest) - s.lookUp("t", earliest)
		s.expect(50 <= kept && kept < 80, "true") // The records have 10 kB, and a block has up to 26.
	}, fastRetention)
}

func TestPredecessorIsReleasedWhenNothingNeedsIt(t *testing.T) {
	withSite(t, 1, func(s *site) {
		readNewest := func() *archive.Checkpoint {
			store := must(bucket.Open(fileURL(s.dir), bucket.Options{FS: vfs.OS()}))
			return must(must(archive.ChooseBackup(must(archive.ListBackups(s.t.Context(), store)), s.status().BackupId)).Read(s.t.Context(), 0, 0))
		}
		s.createTiered("t")
		s.spill("t", "a")
		previous := s.status().BackupId
		s.reset()
		s.spill("t", "b")
		time.Sleep(10 * interval)
		s.trim("t", 1)
		time.Sleep(3 * interval) // The retained checkpoints still have the first record.
		s.expect(readNewest().Predecessors, "["+previous+"]")

		time.Sleep(6 * interval)
		s.expect(readNewest().Predecessors, "[]")
		s.expect(readNewest().FormerPredecessors, "["+previous+"]")
		check(os.RemoveAll(filepath.Join(s.dir, "records", previous)))
		s.expect(s.read("t"), "[1:b]")
	}, fastRetention, jockotest.Config("backup.retention.ms", "50000"))
}

// A request to the bucket would fail during the outage.
func TestMonitoringAndLocalLookupsNeedNoBucket(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", jockotest.TopicConfig("local.retention.ms", "100000"), jockotest.TopicConfig("segment.ms", "1000"))
		began := time.Now().UnixMilli()
		for _, key := range strings.Fields("a b c d") {
			s.produce("t", key)
			time.Sleep(40 * time.Second)
		}
		s.expect(s.lookUp("t", earliestLocal), "2")
		s.Stop()
		s.Start()
		s.connect()
		s.duringOutage(func() {
			s.expect(s.lookUp("t", began+50_000), "2")
			s.expect(s.lookUp("t", newest), "3")
			for at, want := range map[int64]string{0: "0", began + 50_000: "2"} {
				listed := must(client.EstimateLeaderOffsets(s.t.Context(), client.Wrap(s.wire), []health.PartitionID{{Topic: "t"}}, client.At(at)))
				check(listed.Error())
				s.expect(listed["t"][0].Offset, want)
			}
		})
	}, fastRetention)
}

func TestOpenTransactionCausesNoExtraObjects(t *testing.T) {
	withSite(t, 1, func(s *site) {
		s.createTiered("t", keepsLocal, jockotest.TopicConfig("segment.ms", "30000"))
		time.Sleep(interval)
		producer := s.beginTransaction("t", "first")
		for range 45 {
			time.Sleep(time.Second)
			s.send(producer, "t", "next")
		}
		s.expect(len(s.listObjects()), "1")
		check(producer.EndTransaction(s.t.Context(), kgo.TryCommit))
		time.Sleep(interval)
		s.expect(len(s.listObjects()), "2") // The marker lets the sealed segment go.
	}, fastRetention, jockotest.Config("backup.interval.ms", "3600000"))
}
