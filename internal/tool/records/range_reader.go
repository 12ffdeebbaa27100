package records

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	// rangePartitionMaxBytes spreads a response over several partitions, which a copy can then write at the same time.
	rangePartitionMaxBytes = 1 << 20
	// firstResponseBytes is small, so that the sink can begin its work early.
	firstResponseBytes = 2 << 20
)

// A BatchSink is a Sink that can take a batch as a whole.
type BatchSink interface {
	// OfferBatch reports whether the sink has taken an intact batch, which it then owns and may change. Otherwise Write receives the batch's
	// records. eachRecord lets the sink examine them first, and fails with the error of its argument or for a malformed record.
	OfferBatch(partition int32, b record.Batch, eachRecord func(func(*Record) error) error) (isTaken bool, _ error)
}

// RangeReader reads given offsets of one topic.
//
// While the leaders respond, it decodes their batches in place, which costs a fraction of kgo's record for each message. After any failed
// fetch, a Consumer reads the rest. That one follows leader changes, detects truncation, reads old message formats and explains errors.
type RangeReader struct {
	Wire    *kgo.Client
	Connect Connect
	Options ConsumeOptions // must name the topic; the partitions, the start and the end are ignored
	TopicID [16]byte
}

// Read writes the records in the ranges to sink, and flushes it at least every idleInterval. It returns the error of ctx if that has ended
// the reading, and otherwise fails like Consumer.Run.
func (r *RangeReader) Read(ctx context.Context, ranges map[int32]OffsetRange, sink Sink) error {
	topic := &topicRef{name: r.Options.Topics.Names[0], id: r.TopicID}
	unread := unreadRanges{positions: map[int32]*position{}, epochs: map[int32]record.LeaderEpoch{}}
	for partition, offsets := range ranges {
		if offsets.From < offsets.To {
			unread.positions[partition] = &position{topic: topic, partition: partition, offset: offsets.From, end: offsets.To}
		}
	}
	if len(unread.positions) == 0 {
		return nil
	}
	if err := r.readBatches(ctx, &unread, sink); err != nil || len(unread.positions) == 0 {
		return err
	}
	options := r.Options
	options.unread, options.Partitions, options.End = &unread, slices.Sorted(maps.Keys(unread.positions)), End{Now: true}
	consumer, err := OpenConsumer(ctx, r.Connect, options)
	if err != nil {
		return err
	}
	defer consumer.Close()
	if err := consumer.Run(ctx, sink); err != nil {
		return err
	}
	return ctx.Err()
}

// readBatches reads until the ranges end or a fetch fails. It fails for a corrupt batch, and with the error of sink or ctx.
func (r *RangeReader) readBatches(ctx context.Context, unread *unreadRanges, sink Sink) error {
	fetchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := make(chan []batches)
	go r.fetchAll(fetchCtx, unread.clonePositions(), responses)

	d := decoder{committed: r.Options.Committed, decompressor: kgo.DefaultDecompressor()}
	d.batchSink, _ = sink.(BatchSink)
	idle := time.NewTicker(idleInterval)
	defer idle.Stop()
	for {
		select {
		case <-idle.C:
		case response, isOpen := <-responses:
			if !isOpen {
				return ctx.Err()
			}
			for _, in := range response {
				unread.advance(in) // The sink may change the batches.
				if err := d.decode(in, sink.Write); err != nil {
					if flushErr := sink.Flush(); flushErr != nil {
						return flushErr
					}
					return err
				}
			}
		}
		if err := sink.Flush(); err != nil {
			return err
		}
	}
}

// fetchAll sends the responses of all leaders to out, and closes it when the positions have ended or a fetch has failed. Each leader's next
// fetch overlaps the decoding of its previous response.
func (r *RangeReader) fetchAll(ctx context.Context, positions []*position, out chan<- []batches) {
	defer close(out)
	base := newFetcher(r.Wire, r.Options.Committed, r.Options.Timeout)
	base.maxWait, base.partitionMaxBytes = idleInterval, max(rangePartitionMaxBytes, int32(pollMaxBytes/len(positions)))
	byLeader, err := base.groupByLeader(ctx, positions)
	if err != nil {
		return
	}
	leaders, ctx := errgroup.WithContext(ctx)
	for leader, positions := range byLeader {
		leaders.Go(func() error {
			f := *base
			f.maxBytes = firstResponseBytes
			// The partitions rotate, because the limit on the response favors the first.
			for ; len(positions) > 0; positions = pending(append(positions[1:], positions[0])) {
				var response []batches
				err := f.fetchOnce(ctx, leader, positions, func(p *position, in batches) error {
					response, p.offset = append(response, in), in.next
					return nil
				})
				if err != nil {
					return err
				}
				f.maxBytes = pollMaxBytes
				if len(response) == 0 { // The leader throttles the client, or has lost the records.
					return kerr.OffsetNotAvailable
				}
				select {
				case out <- response:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			return nil
		})
	}
	_ = leaders.Wait() // The Consumer meets a lasting failure again, and reports it.
}

// unreadRanges is the progress of a RangeReader.
type unreadRanges struct {
	positions map[int32]*position          // that have not ended
	epochs    map[int32]record.LeaderEpoch // of the batch before a position, if that was read
}

func (u *unreadRanges) clonePositions() (clones []*position) {
	for _, p := range u.positions {
		clones = append(clones, new(*p))
	}
	return clones
}

// advance moves a position past batches.
func (u *unreadRanges) advance(in batches) {
	p := u.positions[in.partition]
	p.offset = in.next
	if p.done() {
		delete(u.positions, in.partition)
	}
	for batch, rest, err := record.Next(in.records); err == nil; batch, rest, err = record.Next(rest) {
		u.epochs[in.partition] = batch.LeaderEpoch()
	}
}

// resume returns the positions for a Consumer, and the offsets from which kgo reads. kgo checks that the log still has each epoch's records.
// resume fails if the topic is no longer the one that was read.
func (u *unreadRanges) resume(topic *topicRef) ([]*position, map[int32]kgo.Offset, error) {
	positions, offsets := u.clonePositions(), map[int32]kgo.Offset{}
	for _, p := range positions {
		if p.topic.id != topic.id {
			return nil, nil, fmt.Errorf("the topic %s was deleted and created again while it was read: %w", topic.name, kerr.InvalidTopicException)
		}
		offsets[p.partition] = kgo.NewOffset().At(p.offset)
		if epoch, wasRead := u.epochs[p.partition]; wasRead {
			offsets[p.partition] = offsets[p.partition].WithEpoch(int32(epoch))
		}
	}
	return positions, offsets, nil
}
