package sim

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
)

var (
	// tieredTopic is in the ledger, and meets every fault.
	tieredTopic = agedTopic{name: "tiered", partitions: 2, replicas: 2}
	// journalTopic is tiered too, and has the number of each transaction of tokensTopic. It always has three replicas, and never
	// loses a record.
	journalTopic = agedTopic{name: "journal", partitions: 1, replicas: 3}
)

const (
	earliestLocal = -4 // the timestamp of ListOffsets for the start of the leader's log
	// downloadTimeout is how long a consumer accepts empty responses, which it receives while a download is in progress.
	downloadTimeout = 30 * time.Second
)

func isTiered(topic string) bool { return topic == tieredTopic.name || topic == journalTopic.name }

// chooseTierConfigs returns limits that are shorter than an outage of the bucket. The first is also shorter than a transaction.
func (h *aged) chooseTierConfigs() config.Map {
	return config.Map{
		"remote.storage.enable": "true", "internal.segment.bytes": "2000", "local.retention.ms": []string{"1000", "15000"}[h.r.IntN(2)],
	}
}

// findUploaded returns the batches of tieredTopic of which any object has an intact copy. The bucket must be at rest.
func (h *aged) findUploaded() map[*committedBatch]bool {
	uploaded := make(map[*committedBatch]bool)
	if h.tieredID == "" {
		return uploaded
	}
	walkTree(h.t, h.bucket.disk, "", func(path string, data []byte) {
		if strings.Contains(path, "/"+h.tieredID+"/") {
			h.ledger.search(data, func(b *committedBatch, _ int) { uploaded[b] = true })
		}
	})
	return uploaded
}

// findTiered returns the uploaded batches whose upload is committed. No loss of a disk, and no election, excuses their loss.
func (h *aged) findTiered() map[*committedBatch]bool {
	img := h.latestImage()
	tiered := h.findUploaded()
	maps.DeleteFunc(tiered, func(b *committedBatch, _ bool) bool {
		chain := img.Tier(img.Topic(b.tp.Topic).ID, b.tp.Index)
		return chain == nil || b.offset >= chain.End
	})
	return tiered
}

// trimTiered deletes the records of a partition up to one that may be evicted, local or not yet uploaded.
func (h *aged) trimTiered() {
	tp := chaos.TP(tieredTopic.name, h.r.Int32N(tieredTopic.partitions))
	batches := slices.DeleteFunc(h.ledger.list(), func(b *committedBatch) bool { return b.tp != tp })
	if len(batches) == 0 || h.backup != nil { // the restored metadata would need objects that were collected since
		return
	}
	conn, err := h.clients.connectToLeader(h.r, tp)
	if err != nil {
		return
	}
	defer conn.Close()
	offset := batches[[]int{h.r.IntN(len(batches)), len(batches) - 1}[h.r.IntN(2)]].offset
	h.ledger.trim(tp, offset)
	_, err = conn.DeleteRecords(tp, offset)
	h.Note("trim %v to %d: %v", tp, offset, err)
	if err == nil {
		h.trimmed[tp] = max(h.trimmed[tp], offset)
	}
}

// auditJournal reads journalTopic again and again, amid the faults.
func (c *agedClients) auditJournal(r *rand.Rand) {
	for wait(c.produceCtx, upTo(r, 20*time.Second)) {
		_, _ = c.readJournal(r) // it reports the violations, and any other error may be due to a fault
	}
}

// readJournal reads journalTopic from offset 0 at both isolation levels, and returns the last committed number.
func (c *agedClients) readJournal(r *rand.Rand) (last int, _ error) {
	tp := chaos.TP(journalTopic.name, 0)
	conn, err := c.connectToLeader(r, tp)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	end, err := conn.EndOffset(tp, true)
	if err != nil {
		return 0, err
	}
	maxBytes := []int32{1000, 1 << 20}[r.IntN(2)]
	all, err := c.readNumbers(end, func(from int64) (chaos.Fetched, error) { return conn.Fetch(tp, from, maxBytes) })
	if err != nil {
		return 0, err
	}
	visible, err := c.readNumbers(end, func(from int64) (chaos.Fetched, error) { return conn.FetchCommitted(tp, from, maxBytes) })
	if err != nil {
		return 0, err
	}

	if slices.ContainsFunc(visible, isAbortedToken) {
		c.h.fail("an aborted transaction is among %v in %v", visible, tp)
	}
	for _, number := range c.h.tokens.listCommitted() {
		if number <= slices.Max(append(all, 0)) && !slices.Contains(visible, number) {
			c.h.fail("transaction %d is missing from %v: %v are committed, of %v", number, tp, visible, all)
		}
	}
	return slices.Max(append(visible, 0)), nil
}

// readNumbers returns the keys of journalTopic below an offset, except those that the responses declare as aborted.
func (c *agedClients) readNumbers(end int64, fetch func(from int64) (chaos.Fetched, error)) (numbers []int, _ error) {
	for next := int64(0); next < end; {
		f, err := awaitDownload(next, fetch)
		if errors.Is(err, protocol.ErrOffsetOutOfRange) || f.Start > 0 {
			c.h.fail("a fetch of %s at offset %d, below its end %d, has the log start offset %d (%v)", journalTopic.name, next, end, f.Start, err)
		}
		if err != nil || len(f.Records) == 0 {
			return nil, fmt.Errorf("no records at offset %d (%v)", next, err)
		}
		for b, rest, err := record.Next(f.Records); err == nil && next < end; b, rest, err = record.Next(rest) {
			if int64(b.BaseOffset()) != next {
				c.h.fail("%s continues at offset %d instead of %d", journalTopic.name, b.BaseOffset(), next)
			}
			next = int64(b.NextOffset())
			if admitBatch(&f, b) {
				numbers = append(numbers, readNumber(b))
			}
		}
	}
	return numbers, nil
}

// admitBatch reports whether a client delivers the records of a batch. It must be called for each batch of a response in order,
// because it removes a transaction from f.Aborted at the transaction's abort marker.
func admitBatch(f *chaos.Fetched, b record.Batch) bool {
	isItsTransaction := func(t protocol.FetchResponseAbortedTransaction) bool {
		return t.ProducerId == int64(b.ProducerID()) && t.FirstOffset < int64(b.NextOffset())
	}
	if !b.IsControl() {
		return !slices.ContainsFunc(f.Aborted, isItsTransaction)
	}
	if m, ok, _ := record.ReadMarker(b); ok && m.Type == record.Abort { // the cleaner may have emptied the batch
		f.Aborted = slices.DeleteFunc(f.Aborted, isItsTransaction)
	}
	return false
}

func readNumber(b record.Batch) int {
	r := record.Read(b, record.Limits{})
	defer r.Close()
	r.Next()
	number, _ := strconv.Atoi(string(r.Record().Key)) // 0 counts as aborted
	return number
}

// awaitDownload repeats a fetch while it is empty, for up to downloadTimeout.
func awaitDownload(from int64, fetch func(from int64) (chaos.Fetched, error)) (chaos.Fetched, error) {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		f, err := fetch(from)
		if err != nil || len(f.Records) > 0 || from >= f.High || time.Since(began) > downloadTimeout {
			return f, err
		}
	}
}

// checkEvicted returns an error unless the leaders of the tiered partitions have evicted all records, so that any read from now on
// is from the bucket. It also checks that no deletion was undone.
func (h *aged) checkEvicted() error {
	for _, p := range h.listPartitions() {
		if !isTiered(p.Topic) || p.IsOffline() {
			continue
		}
		tp := chaos.TP(p.Topic, p.Partition)
		conn, err := h.pool[p.Leader-1].connect()
		if err != nil {
			return err
		}
		start, startErr := conn.Offset(tp, -2)
		local, localErr := conn.Offset(tp, earliestLocal)
		end, endErr := conn.Offset(tp, -1)
		conn.Close()
		if err := errors.Join(startErr, localErr, endErr); err != nil {
			return err
		}
		if local < end || start < h.trimmed[tp] {
			return fmt.Errorf("%v has the offsets %d-%d, is local from %d, and was trimmed to %d", tp, start, end, local, h.trimmed[tp])
		}
	}
	return nil
}

// checkJournal returns an error unless journalTopic has every committed transaction, and at least one.
func (h *aged) checkJournal() error {
	last, err := h.clients.readJournal(h.r)
	if want := slices.Max(append(h.tokens.listCommitted(), 1)); err == nil && last < want {
		return fmt.Errorf("it ends with transaction %d instead of %d", last, want)
	}
	return err
}
