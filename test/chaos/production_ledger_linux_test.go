package chaos

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

const (
	// roundSize is num.partitions of the shipped file. A round has one record for each partition.
	roundSize = 3
	// roundsPerKey is how often a key is written. Compaction must keep its last record.
	roundsPerKey = 10
	// maxWriteTime is the longest that a producer may wait for an acknowledgement, whatever the event. It is above the
	// client's timeout for a silent broker, and below replica.lag.time.max.ms.
	maxWriteTime = 25 * time.Second
	// A failover may lose the records, and repeat the work, of this long before the loss. The documentation says "usually
	// less than a second" and "up to 30 seconds".
	maxLoss, maxRepetition = 5 * time.Second, 30 * time.Second
)

// flow is a topic and the clients' ledger of it. A record's number determines its partition, key and value.
type flow struct {
	topic                                string
	interval                             time.Duration // between two rounds
	group, protocol                      string
	isAvro, isCompacted, isTransactional bool

	mu           sync.Mutex
	entries      []flowEntry // by number
	violation    error       // the first that a client has seen
	slowestWrite time.Duration
}

type flowEntry struct {
	sent, settled time.Time
	outcome       txnResult // committed if it must be served, and aborted if it must not
	offset        int64     // if committed
	mayBeTorn     bool      // a failover or restore may have kept only a part of its transaction
	isDelivered   bool
	confirmed     time.Time // when the group's commit or acceptance of it succeeded
}

func (f *flow) key(number int) string {
	return fmt.Sprint(number/(roundSize*roundsPerKey), "/", number%roundSize)
}

func (f *flow) mayBeCompacted(number int) bool {
	return f.isCompacted && f.key(number+roundSize) == f.key(number)
}

func (f *flow) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.entries)
}

// newRound enters the next records, and returns the number of the first.
func (f *flow) newRound(schema *registeredSchema) (first int, records []*kgo.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	first = len(f.entries)
	for i := range roundSize {
		value := fmt.Append(nil, f.topic, first+i)
		if f.isAvro {
			header, _ := new(sr.ConfluentHeader).AppendEncode(nil, schema.id, nil)
			encoded, err := schema.parsed.AppendEncode(header, map[string]any{"text": string(value)})
			f.failLocked(err)
			value = encoded
		}
		records = append(records, &kgo.Record{Topic: f.topic, Partition: int32(i), Key: []byte(f.key(first + i)), Value: value})
		f.entries = append(f.entries, flowEntry{sent: time.Now()})
	}
	return first, records
}

func (f *flow) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failLocked(err)
}

func (f *flow) failLocked(err error) { f.violation = cmp.Or(f.violation, err) }

// settle enters what the producer was told.
func (f *flow) settle(number int, outcome txnResult, offset int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	e := &f.entries[number]
	e.outcome = outcome
	e.offset = offset
	e.settled = time.Now()
	took := time.Since(e.sent)
	f.slowestWrite = max(f.slowestWrite, took)
	if took > maxWriteTime {
		f.failLocked(fmt.Errorf("the write of record %d took %v", number, took))
	}
	if outcome == aborted && e.isDelivered {
		f.failLocked(fmt.Errorf("record %d was delivered before it was aborted", number))
	}
}

// deliver enters the records that the group has received.
func (f *flow) deliver(numbers []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, number := range numbers {
		e := &f.entries[number]
		e.isDelivered = true
		if e.outcome == aborted {
			f.failLocked(fmt.Errorf("the aborted record %d was delivered", number))
		}
		if !e.confirmed.IsZero() {
			f.failLocked(fmt.Errorf("record %d was delivered again, %v after its commit", number, time.Since(e.confirmed)))
		}
	}
}

// confirm enters the records that the group must not receive again.
func (f *flow) confirm(numbers []int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, number := range numbers {
		f.entries[number].confirmed = time.Now()
	}
}

// acceptLoss withdraws the promises that a forced promotion does not keep.
func (f *flow) acceptLoss(lostAt time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.entries {
		e := &f.entries[i]
		if lostAt.Sub(e.sent) < maxLoss && e.outcome != aborted {
			e.outcome = unknown
			e.mayBeTorn = true
		}
		if lostAt.Sub(e.confirmed) < maxRepetition {
			e.confirmed = time.Time{}
		}
	}
}

// rewind withdraws the promises that were made after a checkpoint began. No backup has the positions of share groups.
func (f *flow) rewind(checkpoint time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.entries {
		e := &f.entries[i]
		if e.outcome == unknown || e.outcome == committed && e.settled.After(checkpoint) {
			e.outcome = unknown
			e.mayBeTorn = true
		}
		if e.confirmed.After(checkpoint) || f.protocol == "share" {
			e.confirmed = time.Time{}
		}
	}
}

// findRoundLocked returns the end of the latest round in which all entries match, or 0.
func (f *flow) findRoundLocked(matches func(flowEntry) bool) int {
	differs := func(e flowEntry) bool { return !matches(e) }
	end := len(f.entries)
	for end > 0 && slices.ContainsFunc(f.entries[end-roundSize:end], differs) {
		end -= roundSize
	}
	return end
}

// checkProgress fails unless the group has committed a round that was sent after the given time.
func (f *flow) checkProgress(since time.Time) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	end := f.findRoundLocked(func(e flowEntry) bool { return e.outcome == committed && !e.confirmed.IsZero() })
	if end == 0 || f.entries[end-1].sent.Before(since) {
		return fmt.Errorf("%s stands still: %d records were sent, and group %s is at %d", f.topic, len(f.entries), f.group, end)
	}
	return nil
}

// checkDelivered fails unless the group has received the committed records below end.
func (f *flow) checkDelivered(end int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number, e := range f.entries[:end] {
		if e.outcome == committed && !e.isDelivered && !f.mayBeCompacted(number) {
			return fmt.Errorf("group %s has not received record %d of %s, at offset %d", f.group, number, f.topic, e.offset)
		}
	}
	return nil
}

// audit reads the topic from its start up to the latest acknowledged round, and compares it with the ledger.
func (f *flow) audit(s *site) error {
	f.mu.Lock()
	end := f.findRoundLocked(func(e flowEntry) bool { return e.outcome == committed })
	f.mu.Unlock()
	var offsets map[int]int64
	// A standby may not have the topic, or the latest schema, yet.
	err := s.retry(func(*site) (err error) {
		offsets, err = f.read(s, end)
		return err
	})
	if err == nil {
		err = f.compare(offsets, end)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.topic, err)
	}
	return s.retry(func(*site) error { return f.checkDelivered(end) })
}

// read returns the offsets of the committed records by their numbers, at least up to end.
func (f *flow) read(s *site, end int) (map[int]int64, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), settleTime)
	defer cancel()
	cl := s.connect("office", s.password("office"), kgo.ConsumeTopics(f.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxPartitionBytes(16<<20))
	defer cl.Close()
	reader := newRecordReader(s, f)
	offsets := make(map[int]int64, end)
	var next [roundSize]int // the lowest number that may follow, by partition
	for slices.Min(next[:]) < end {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("the partitions end at the records %v, want %d: %w", next, end, err)
		}
		records := fetches.Records()
		numbers, err := reader.identify(ctx, records)
		if err != nil {
			return nil, err
		}
		for i, r := range records {
			if numbers[i] < next[r.Partition] {
				f.fail(fmt.Errorf("record %d at offset %d is duplicated or out of order", numbers[i], r.Offset))
			}
			next[r.Partition] = numbers[i] + roundSize
			offsets[numbers[i]] = r.Offset
		}
	}
	return offsets, nil
}

// compare returns the first violation. It decides the unknown outcomes, so that all later reads of either site must agree.
func (f *flow) compare(offsets map[int]int64, end int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number := range end {
		e := &f.entries[number]
		offset, isServed := offsets[number]
		_, isFirstServed := offsets[number-number%roundSize]
		switch {
		case f.isTransactional && isServed != isFirstServed && !e.mayBeTorn:
			return fmt.Errorf("the transaction of record %d is not atomic", number)
		case !isServed && f.mayBeCompacted(number):
		case e.outcome == unknown && isServed:
			e.outcome = committed
			e.offset = offset
		case e.outcome == unknown:
			e.outcome = aborted
		case e.outcome == aborted && isServed:
			return fmt.Errorf("the aborted record %d is served at offset %d", number, offset)
		case e.outcome == committed && !isServed:
			return fmt.Errorf("record %d, sent at %v and acknowledged at offset %d, is lost", number, e.sent, e.offset)
		case e.outcome == committed && offset != e.offset:
			return fmt.Errorf("record %d, acknowledged at offset %d, is at %d", number, e.offset, offset)
		}
	}
	return f.violation
}

// recordReader decodes the records of a flow, with the schemas in a site's registry.
type recordReader struct {
	flow     *flow
	registry *sr.Client
	schemas  map[int]*avro.Schema
}

func newRecordReader(s *site, f *flow) *recordReader {
	return &recordReader{f, s.connectRegistry("office", s.password("office"), "reader", s.seeds...), make(map[int]*avro.Schema)}
}

// identify returns the number of each record. It fails if the registry does, or if a record was never sent.
func (rr *recordReader) identify(ctx context.Context, records []*kgo.Record) (numbers []int, err error) {
	f := rr.flow
	sent := f.count()
	for _, r := range records {
		text, err := rr.decode(ctx, r.Value)
		if err != nil {
			return nil, err
		}
		number, err := strconv.Atoi(strings.TrimPrefix(text, f.topic))
		if err != nil || number >= sent || number%roundSize != int(r.Partition) || string(r.Key) != f.key(number) {
			err = fmt.Errorf("offset %d of partition %d has %q=%q, which was not sent", r.Offset, r.Partition, r.Key, r.Value)
			f.fail(err)
			return nil, err
		}
		numbers = append(numbers, number)
	}
	return numbers, nil
}

func (rr *recordReader) decode(ctx context.Context, value []byte) (string, error) {
	if !rr.flow.isAvro {
		return string(value), nil
	}
	id, payload, err := new(sr.ConfluentHeader).DecodeID(value)
	if err != nil {
		return "", err
	}
	if rr.schemas[id] == nil {
		registered, err := rr.registry.SchemaByID(ctx, id)
		if err != nil {
			return "", fmt.Errorf("schema %d: %w", id, err)
		}
		rr.schemas[id] = avro.MustParse(registered.Schema)
	}
	var order map[string]any
	_, err = rr.schemas[id].Decode(payload, &order)
	return fmt.Sprint(order["text"]), err
}

func TestFlowFindsFaults(t *testing.T) {
	for want, inject := range map[string]func(f *flow, served map[int]int64){
		"<nil>":                 func(*flow, map[int]int64) {},
		"is lost":               func(_ *flow, served map[int]int64) { clear(served) },
		"is not atomic":         func(_ *flow, served map[int]int64) { delete(served, 1) },
		"is at 7":               func(_ *flow, served map[int]int64) { served[1] = 7 },
		"is served":             func(_ *flow, served map[int]int64) { served[3] = 2 },
		"3 was delivered":       func(f *flow, _ map[int]int64) { f.deliver([]int{3}) },
		"1 was delivered again": func(f *flow, _ map[int]int64) { f.deliver([]int{1}) },
		"has not received":      func(f *flow, _ map[int]int64) { f.entries[2].isDelivered = false },
	} {
		f := &flow{isTransactional: true}
		for _, outcome := range []txnResult{committed, aborted} {
			first, _ := f.newRound(nil)
			for i := range roundSize {
				f.settle(first+i, outcome, 0)
			}
		}
		f.deliver([]int{0, 1, 2})
		f.confirm([]int{0, 1, 2})
		served := map[int]int64{0: 0, 1: 0, 2: 0}
		inject(f, served)
		got := fmt.Sprint(cmp.Or(f.compare(served, f.count()), f.checkDelivered(f.count())))
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
