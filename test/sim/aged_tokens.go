package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

// tokensTopic is compacted. Each transaction deletes the previous keys and writes its own number as a new one, so every state
// that the topic has ever had consists of one key. It always has three replicas.
var tokensTopic = agedTopic{name: "tokens", partitions: 1, replicas: 3}

func isAbortedToken(number int) bool { return number%4 == 0 }

// tokenLedger is what the producer of tokensTopic knows.
type tokenLedger struct {
	mu        sync.Mutex
	last      int
	committed []committedToken
}

type committedToken struct {
	number int
	at     time.Time
}

func (l *tokenLedger) listCommitted() (numbers []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.committed {
		numbers = append(numbers, c.number)
	}
	return numbers
}

// newTransaction returns the records of the next transaction. It deletes no key of an aborted one, so those would stay visible.
func (l *tokenLedger) newTransaction() (number int, records []*kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	first := 1
	if len(l.committed) > 0 {
		first = l.committed[len(l.committed)-1].number
	}
	for n := first; n < l.last; n++ {
		if !isAbortedToken(n) {
			records = append(records, &kgo.Record{Key: fmt.Append(nil, n)})
		}
	}
	return l.last, append(records, &kgo.Record{Key: fmt.Append(nil, l.last), Value: make([]byte, 200)})
}

// transact runs a transaction, which may stay open during a checkpoint. It also writes its number to journalTopic, and to the metadata of
// an offset of the group that is named after tokensTopic.
func (l *tokenLedger) transact(ctx context.Context, r *rand.Rand, cl *kgo.Client) error {
	// kgo holds a mutex while it requests the ID. If a second leader's sender waited for that, virtual time would stop.
	if _, _, err := cl.ProducerID(ctx); err != nil {
		return err
	}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	number, records := l.newTransaction()
	records = append(records, &kgo.Record{Topic: journalTopic.name, Key: fmt.Append(nil, number), Value: make([]byte, 200)})
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := commitOffsetInTransaction(ctx, cl, tokensTopic.name, chaos.TP(tokensTopic.name, 0), 0, fmt.Sprint(number)); err != nil {
		return err
	}
	wait(ctx, upTo(r, 3*time.Second))
	if isAbortedToken(number) {
		return cl.EndTransaction(ctx, kgo.TryAbort)
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.committed = append(l.committed, committedToken{number, time.Now()})
	return nil
}

// commitOffsetInTransaction adds a group's offset to the open transaction of a client. The group's ID must be the transactional ID.
func commitOffsetInTransaction(ctx context.Context, cl *kgo.Client, id string, tp chaos.Partition, offset int64, metadata string) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = id, id
	var err error
	if req.ProducerID, req.ProducerEpoch, err = cl.ProducerID(ctx); err != nil {
		return err
	}
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
		{Partition: tp.Index, Offset: offset, LeaderEpoch: -1, Metadata: &metadata},
	}}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return chaos.CodeError(resp.Topics[0].Partitions[0].ErrorCode)
}

// produceTokens runs one producer after another. Each is killed, as in runConsumers.
func (c *agedClients) produceTokens(r *rand.Rand) {
	for wait(c.produceCtx, time.Second) {
		d := killableDialer{cluster: c.h.Cluster}
		d.ctx, d.kill = context.WithTimeout(c.produceCtx, time.Minute)
		cl := c.h.Client(c.h.pool, kgo.Dialer(d.dial), kgo.WithContext(d.ctx), kgo.MetadataMinAge(time.Second),
			kgo.TransactionalID(tokensTopic.name), kgo.TransactionTimeout(10*time.Second), kgo.DefaultProduceTopic(tokensTopic.name),
			kgo.ProducerBatchMaxBytes(1000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		c.producing.Go(func() {
			<-d.ctx.Done()
			cl.Close() // nothing else fails the records in flight
		})
		for c.h.tokens.transact(d.ctx, r, cl) == nil && wait(d.ctx, upTo(r, time.Second)) {
		}
		d.kill()
	}
}

// check returns an error unless the batches yield a state that the topic had at the given time or later.
func (l *tokenLedger) check(batches []byte, complete time.Time) error {
	keys, err := readTokens(batches)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	oldest := 0
	for i, c := range l.committed {
		if i > 0 && c.at.Before(complete) {
			oldest = l.committed[i-1].number // a commit is acknowledged before its marker is written
		}
	}
	switch {
	case slices.ContainsFunc(keys, isAbortedToken):
		return fmt.Errorf("an aborted key is among %v", keys)
	case len(keys) > 1:
		return fmt.Errorf("deleted keys have returned: %v", keys)
	case slices.Max(append(keys, 0)) < oldest:
		return fmt.Errorf("the keys are %v, but %d was committed", keys, oldest)
	}
	return nil
}

// readTokens returns the keys that the committed transactions leave. It fails if one is open.
func readTokens(batches []byte) ([]int, error) {
	exists, pending := make(map[int]bool), make(map[int]bool)
	for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
		if b.IsControl() {
			if m, ok, _ := record.ReadMarker(b); ok && m.Type == record.Commit { // the cleaner may have emptied the batch
				maps.Copy(exists, pending)
			}
			clear(pending)
			continue
		}
		r := record.Read(b, record.Limits{})
		for r.Next() {
			number, _ := strconv.Atoi(string(r.Record().Key)) // 0 counts as aborted
			pending[number] = len(r.Record().Value) > 0
		}
		r.Close()
	}
	if len(pending) > 0 {
		return nil, fmt.Errorf("a transaction is open: %v", pending)
	}
	maps.DeleteFunc(exists, func(_ int, hasValue bool) bool { return !hasValue })
	return slices.Sorted(maps.Keys(exists)), nil
}
