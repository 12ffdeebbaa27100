package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/test/chaos"
)

// comparedPartition is the only partition of the topic that compareTiers creates. It has one replica.
var comparedPartition = chaos.TP("compared", 0)

// An isolation is the isolation.level of a consumer.
type isolation string

const (
	readUncommitted isolation = "read_uncommitted"
	readCommitted   isolation = "read_committed"
)

var isolations = []isolation{readUncommitted, readCommitted}

// A deliveredRecord is what an application receives of a record. The value is empty for a tombstone.
type deliveredRecord struct {
	offset     int64
	key, value string
}

// tierComparison is the state of compareTiers.
type tierComparison struct {
	*aged
	producers [2]*comparedProducer
	// committed has the records of the committed transactions, except those that compaction may remove.
	committed []deliveredRecord
	// aborted has the records of the transactions that were aborted, by their producer or by its replacement.
	aborted []deliveredRecord
}

// compareTiers takes a new topic through one event, and then checks that the topic reads identically from the disk, from the bucket
// with a cold and a warm cache, and from a restore. The cluster must have recovered, and the bucket must work.
func (h *aged) compareTiers() {
	c := &tierComparison{aged: h}
	for i := range c.producers {
		c.producers[i] = &comparedProducer{tierComparison: c, name: h.newName("producer")}
		defer c.producers[i].close()
		c.producers[i].initialize()
	}
	events := []func(){c.loseLog, c.compactBeforeTiering, c.loseObject}
	events[h.seed%uint64(len(events))]() // Consecutive seeds cover all events.

	// The first reading is the reference. It comes from the disk, except for the records before a lost log, so checkOutcomes
	// compares it with what the producers know.
	onDisk := make(map[isolation][]deliveredRecord)
	for _, level := range isolations {
		onDisk[level] = c.read(comparedPartition, level)
	}
	// The violations are reported together, because it helps to know which sources agree.
	violations := []error{c.checkOutcomes(onDisk[readCommitted])}
	compare := func(source string, tp chaos.Partition, level isolation) {
		if got := c.read(tp, level); !slices.Equal(got, onDisk[level]) {
			violations = append(violations, fmt.Errorf("with %s, %s adds %v to the records from the disk, and lacks %v",
				level, source, subtractRecords(got, onDisk[level]), subtractRecords(onDisk[level], got)))
		}
	}

	c.evict()
	for _, level := range isolations {
		c.clearCache()
		compare("the bucket with a cold cache", comparedPartition, level)
		compare("the bucket with a warm cache", comparedPartition, level)
	}

	restored := chaos.TP(h.newName("restored"), 0)
	h.changeBackup(h.Cluster, new(protocol.CheckpointBackupRequest))
	h.changeBackup(h.Cluster, &protocol.RestoreTopicsRequest{Topics: []string{comparedPartition.Topic}, NewName: restored.Topic})
	for _, level := range isolations {
		compare("a restore", restored, level)
	}

	violations = append(violations, c.checkSlowConsumer())
	if err := errors.Join(violations...); err != nil {
		h.abort("%v is not served correctly:\n%v", comparedPartition, err)
	}
}

// loseLog deletes the partition's log while the bucket has two open transactions. The first has been aborted, but its marker
// is lost with the log. The second is still open. Both producers continue after the recovery.
func (c *tierComparison) loseLog() {
	c.createTopic(config.Map{"remote.storage.enable": "true"})
	c.runTransactions()
	for _, p := range c.producers {
		p.write(c.newName("key"), "open at the loss")
	}
	c.awaitUpload()
	c.bucket.setFaults(time.Millisecond, 0, agedTimeout) // The outage keeps the marker out of the bucket.
	c.producers[0].end(kgo.TryAbort)
	time.Sleep(time.Second) // The coordinator writes the marker after its response.

	m := c.findReplica()
	c.stop(m)
	c.Note("machine %d loses the log of %v", m.Number, comparedPartition)
	for _, dir := range c.dirs {
		chaos.Must(c.t, m.Volumes[dir].disk.RemoveAll(fmt.Sprintf("%s/%s-%d", dir, comparedPartition.Topic, comparedPartition.Index)))
	}
	c.tampered[comparedPartition] = true
	c.bucket.heal()
	c.electUncleanly()

	for _, p := range c.producers {
		p.write(c.newName("key"), "after the loss")
		p.end(kgo.TryCommit)
	}
	c.runTransactions()
}

// compactBeforeTiering lets compaction remove values that the backup already has, and then changes the topic to a tiered one.
func (c *tierComparison) compactBeforeTiering() {
	c.createTopic(config.Map{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "2000"})
	p := c.producers[0]
	for _, values := range [][2]string{{"secret", "old"}, {"", "new"}} {
		p.write("erased", values[0])
		p.write("overwritten", values[1])
		p.end(kgo.TryCommit)
		c.awaitUpload()
	}
	c.committed = slices.DeleteFunc(c.committed, func(r deliveredRecord) bool { return r.value != "new" })
	c.await("the topic is compacted", func() error {
		c.runTransactions() // The cleaner skips the active segment.
		if first := c.read(comparedPartition, readUncommitted)[0]; first.value == "secret" {
			return fmt.Errorf("it begins with %v", first)
		}
		return nil
	})
	c.setConfig("cleanup.policy", "delete")
	time.Sleep(5 * time.Second) // A pass of the cleaner that has already begun may still change the log.
	c.setConfig("remote.storage.enable", "true")
}

// loseObject deletes an object whose records the disk still has, and requests a checkpoint, which makes the cluster notice the loss.
func (c *tierComparison) loseObject() {
	c.createTopic(config.Map{"remote.storage.enable": "true"})
	for range 2 {
		c.runTransactions()
		c.awaitUpload()
	}
	img := c.latestImage()
	topic := img.Topic(comparedPartition.Topic)
	chain := archive.ChainOf(*img.Tier(topic.ID, comparedPartition.Index))
	id := archive.ChainID{Backup: img.Backup().Id, Topic: topic.ID, Partition: comparedPartition.Index, Number: chain.Number}
	objects, err := chain.Resolve(id, c.listObjects(id.Backup)[id])
	chaos.Must(c.t, err)
	key := objects[c.r.IntN(len(objects))].Key()
	c.Note("the bucket loses %s", key)
	chaos.Must(c.t, c.bucket.direct.Delete(c.t.Context(), key))
	c.changeBackup(c.Cluster, new(protocol.CheckpointBackupRequest))
	time.Sleep(backupInterval) // The collector lists the bucket after the checkpoint's response.
}

func (c *tierComparison) createTopic(configs config.Map) {
	all := config.Map{"internal.segment.bytes": "1000"}
	maps.Copy(all, configs)
	c.aged.createTopic(protocol.CreateTopicsRequestCreatableTopic{Name: comparedPartition.Topic, NumPartitions: 1, ReplicationFactor: 1}, all)
}

func (c *tierComparison) setConfig(key, value string) {
	c.retry(fmt.Sprintf("set %s=%s", key, value), func(conn *chaos.Client) error { return conn.SetConfig(comparedPartition.Topic, key, value) })
}

// runTransactions lets both producers run a few overlapping transactions with new keys, and aborts some of them.
func (c *tierComparison) runTransactions() {
	for range 2 + c.r.IntN(3) {
		for _, p := range c.producers {
			p.write(c.newName("key"), c.newName("value"))
		}
		for _, p := range c.producers {
			p.end(kgo.TransactionEndTry(c.r.IntN(3) > 0))
		}
	}
}

// findReplica returns the machine that has comparedPartition. The balancer may move the partition at any time.
func (c *tierComparison) findReplica() *Machine {
	return c.pool[c.latestImage().Topic(comparedPartition.Topic).Partitions[comparedPartition.Index].Replicas[0]-1]
}

// awaitLeader repeats a check with new connections to a partition's leader, until the check succeeds.
func (c *tierComparison) awaitLeader(tp chaos.Partition, what string, check func(*chaos.Client) error) {
	c.await(what, func() error {
		topic := c.latestImage().Topic(tp.Topic)
		if topic == nil || topic.Partitions[tp.Index].Leader <= 0 {
			return protocol.ErrLeaderNotAvailable
		}
		conn, err := c.pool[topic.Partitions[tp.Index].Leader-1].connect()
		if err != nil {
			return err
		}
		defer conn.Close()
		return check(conn)
	})
}

// awaitUpload waits until the controller has committed the upload of all records.
func (c *tierComparison) awaitUpload() {
	c.awaitLeader(comparedPartition, "the compared topic is uploaded", func(conn *chaos.Client) error {
		end, err := conn.EndOffset(comparedPartition, false)
		img := c.latestImage()
		uploaded := img.Archive(img.Topic(comparedPartition.Topic).ID, comparedPartition.Index)
		if err == nil && uploaded.Chain.End < end {
			return fmt.Errorf("it ends at offset %d, and the metadata has %+v", end, uploaded)
		}
		return err
	})
}

// evict makes the leader evict all records.
func (c *tierComparison) evict() {
	c.setConfig("local.retention.ms", "1000")
	c.awaitLeader(comparedPartition, "the compared topic is evicted", func(conn *chaos.Client) error {
		local, localErr := conn.Offset(comparedPartition, earliestLocal)
		end, endErr := conn.EndOffset(comparedPartition, false)
		if local < end {
			return fmt.Errorf("the disk has the offsets %d-%d (%v)", local, end, localErr)
		}
		return errors.Join(localErr, endErr)
	})
}

// clearCache restarts the partition's broker, which would otherwise keep its downloads for minutes.
func (c *tierComparison) clearCache() {
	c.stop(c.findReplica())
	c.settle()
}

// read returns all records that a consumer receives from a partition, once the partition has no open transaction.
func (c *tierComparison) read(tp chaos.Partition, level isolation) (records []deliveredRecord) {
	c.awaitLeader(tp, fmt.Sprintf("%v is read with %s", tp, level), func(conn *chaos.Client) error {
		end, endErr := conn.EndOffset(tp, false)
		stable, stableErr := conn.EndOffset(tp, true)
		if err := errors.Join(endErr, stableErr); err != nil || stable != end {
			return fmt.Errorf("it ends at offset %d, and is stable up to %d (%v)", end, stable, err)
		}
		fetch := conn.Fetch
		if level == readCommitted {
			fetch = conn.FetchCommitted
		}
		records = nil
		for next := int64(0); next < end; {
			f, err := awaitDownload(next, func(from int64) (chaos.Fetched, error) { return fetch(tp, from, 1<<20) })
			if err != nil || len(f.Records) == 0 {
				return fmt.Errorf("no records at offset %d (%v)", next, err)
			}
			for b, rest, err := record.Next(f.Records); err == nil; b, rest, err = record.Next(rest) {
				next = int64(b.NextOffset())
				if admitBatch(&f, b) {
					records = append(records, decodeRecords(b)...)
				}
			}
		}
		return nil
	})
	return records
}

func decodeRecords(b record.Batch) (records []deliveredRecord) {
	r := record.Read(b, record.Limits{})
	defer r.Close()
	for r.Next() {
		records = append(records, deliveredRecord{int64(r.Record().Offset), string(r.Record().Key), string(r.Record().Value)})
	}
	return records
}

// subtractRecords returns the records of a that b lacks.
func subtractRecords(a, b []deliveredRecord) []deliveredRecord {
	return slices.DeleteFunc(slices.Clone(a), func(r deliveredRecord) bool { return slices.Contains(b, r) })
}

// checkOutcomes returns an error unless the records of a read_committed consumer agree with what the producers know.
func (c *tierComparison) checkOutcomes(visible []deliveredRecord) error {
	missing := subtractRecords(c.committed, visible)
	exposed := slices.DeleteFunc(slices.Clone(c.aborted), func(r deliveredRecord) bool { return !slices.Contains(visible, r) })
	if len(missing) > 0 || len(exposed) > 0 {
		return fmt.Errorf("before the eviction, %s lacks the committed records %v, and has the aborted records %v", readCommitted, missing, exposed)
	}
	return nil
}

// checkSlowConsumer returns an error unless a consumer that needs over half a minute for each response receives evicted records with
// its second fetch. The consumer also fetches jobsTopic from its start, so the broker responds without waiting for a download.
func (c *tierComparison) checkSlowConsumer() error {
	rq := protocol.NewFetchRequest()
	rq.MaxWaitMs, rq.MinBytes = 500, 1
	rq.IsolationLevel = int8(c.r.IntN(len(isolations)))
	for _, topic := range []agedTopic{{name: comparedPartition.Topic, partitions: 1}, {name: jobsTopic, partitions: jobsPartitions}} {
		fetched := protocol.FetchRequestFetchTopic{Topic: topic.name}
		for index := range topic.partitions {
			fetched.Partitions = append(fetched.Partitions, protocol.FetchRequestFetchPartition{
				Partition: index, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1, PartitionMaxBytes: 1 << 20,
			})
		}
		rq.Topics = append(rq.Topics, fetched)
	}
	processingTime := 32*time.Second + upTo(c.r, 10*time.Second)

	c.clearCache()
	hasRecords := false
	c.awaitLeader(comparedPartition, "a slow consumer has fetched twice", func(conn *chaos.Client) error {
		for _, delay := range []time.Duration{0, processingTime} {
			time.Sleep(delay)
			var rs protocol.FetchResponse
			if err := conn.Call(rq, 12, &rs); err != nil {
				return err
			}
			evicted := rs.Responses[0].Partitions[0]
			hasRecords = len(evicted.Records) > 0 && len(evicted.Records[0].Bytes) > 0
			if evicted.ErrorCode != 0 || hasRecords {
				return chaos.CodeError(evicted.ErrorCode)
			}
		}
		return nil
	})
	if !hasRecords {
		return fmt.Errorf("a slow consumer has received no evicted record from two fetches, %v apart", processingTime)
	}
	return nil
}

// A comparedProducer writes transactions to comparedPartition, and enters their outcomes in the tierComparison.
type comparedProducer struct {
	*tierComparison
	name    string // its transactional ID
	cl      *kgo.Client
	pending []deliveredRecord // the records of the open transaction
}

// initialize replaces the producer's client, which aborts a transaction that is still open.
func (p *comparedProducer) initialize() {
	p.await(p.name+" is initialized", func() error {
		p.close()
		p.cl = p.Client(p.members, kgo.TransactionalID(p.name), kgo.TransactionTimeout(2*agedTimeout),
			kgo.DefaultProduceTopic(comparedPartition.Topic), kgo.MetadataMinAge(time.Second))
		_, _, err := p.cl.ProducerID(p.t.Context())
		return err
	})
	p.pending = nil
}

func (p *comparedProducer) close() {
	if p.cl != nil {
		p.cl.Close()
	}
}

// write adds a record to the open transaction, or begins one. An empty value is a tombstone. After an error, such as
// OUT_OF_ORDER_SEQUENCE_NUMBER from a leader that has lost its log, the producer gives up the open transaction, and writes
// the record in a new one.
func (p *comparedProducer) write(key, value string) {
	p.await(p.name+" has written "+key, func() error {
		offset, err := p.tryWrite(key, value)
		if err != nil {
			p.Note("%s gives up its transaction: %v", p.name, err)
			p.aborted = append(p.aborted, p.pending...)
			p.initialize()
			return err
		}
		p.pending = append(p.pending, deliveredRecord{offset, key, value})
		return nil
	})
}

func (p *comparedProducer) tryWrite(key, value string) (offset int64, _ error) {
	if len(p.pending) == 0 {
		if err := p.cl.BeginTransaction(); err != nil {
			return 0, err
		}
	}
	r := &kgo.Record{Key: []byte(key)}
	if value != "" {
		r.Value = []byte(value)
	}
	timeout := time.AfterFunc(agedTimeout, p.cl.Close) // Nothing else fails a record that is in flight.
	defer timeout.Stop()
	err := p.cl.ProduceSync(p.t.Context(), r).FirstErr()
	return r.Offset, err
}

// end commits or aborts the open transaction. The request can fail on a connection to a coordinator that has restarted. Either
// outcome is then acceptable.
func (p *comparedProducer) end(outcome kgo.TransactionEndTry) {
	ctx, cancel := context.WithTimeout(p.t.Context(), agedTimeout)
	defer cancel()
	switch err := p.cl.EndTransaction(ctx, outcome); {
	case err != nil:
		p.Note("%s does not know the outcome of its transaction: %v", p.name, err)
		p.initialize()
	case outcome == kgo.TryCommit:
		p.committed = append(p.committed, p.pending...)
	default:
		p.aborted = append(p.aborted, p.pending...)
	}
	p.pending = nil
}
