package copier

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A packedRound is a round as the batches that the sender writes.
type packedRound struct {
	newTarget       *newTopic // to create first; nil if the topic exists
	ends            []int64
	count, examined int64
	plan            *roundPlan // nil without records; the sender adds each write's MinOffset
	queues          map[int32][]record.Batch
	memory          []byte // of the batches without compression; a later round uses it again
}

// packer turns rounds into batches. The same records give batches with the same boundaries, so a broker recognizes a batch that an earlier
// run has sent. If that run has sent a whole batch of the source instead, the broker rejects the later of the two as out of order.
type packer struct {
	*topicCopy
	builders map[record.Codec]*record.Builder

	producer  *roundPlan // has the ID of this run's producer; nil before the first record
	sequences []int32    // the next one of each partition
	written   []int64    // bytes of batches in each partition, as far as retention.bytes may count them
}

func newPacker(c *topicCopy) *packer {
	return &packer{topicCopy: c, builders: map[record.Codec]*record.Builder{}, sequences: make([]int32, c.partitions)}
}

// begin assumes that the bytes of earlier runs are spread evenly. It must precede the sender's start.
func (p *packer) begin() {
	p.written = slices.Repeat([]int64{p.state.Bytes / int64(p.partitions)}, p.partitions)
}

// pack replaces the contents of packed with a round. It fails if the target would reject or delete the batches, or refuses a producer ID.
func (p *packer) pack(ctx context.Context, r *round, packed *packedRound) (err error) {
	*packed = packedRound{ends: r.ends, count: int64(r.count), examined: r.examined, memory: packed.memory[:0]}
	if r.count == 0 {
		return nil
	}
	if p.producer == nil {
		p.producer = new(roundPlan)
		if !p.IsDryRun {
			if *p.producer, err = newProducer(ctx, p.target); err != nil {
				return err
			}
		}
	}
	if needed := len(r.fields) + r.count*entryOverhead + p.partitions*record.HeaderSize; needed > cap(packed.memory) {
		packed.memory = make([]byte, 0, needed+needed/8) // Later rounds have about the same size.
	}
	r.sort()
	packed.plan, packed.queues = new(*p.producer), make(map[int32][]record.Batch)
	packed.plan.Ends, packed.plan.Partitions = r.ends, p.partitions
	for partition, entries := range r.entries {
		if len(entries) == 0 {
			continue
		}
		w := write{Partition: int32(partition), Sequence: p.sequences[partition]}
		batches, err := p.build(r, entries, packed, w.Sequence)
		if err := cmp.Or(err, p.reserve(partition, batches)); err != nil {
			return err
		}
		for _, b := range batches {
			w.Count += b.Count()
		}
		packed.plan.Writes, packed.queues[w.Partition] = append(packed.plan.Writes, w), batches
		p.sequences[partition] = record.AddSequence(w.Sequence, w.Count)
	}
	return nil
}

// build returns the batches of some of a round's entries, with the producer and the memory of packed and the given first sequence. Each batch
// has the compression of its first record. It fails if a record exceeds the topic's limit even if it is compressed.
func (p *packer) build(r *round, entries []entry, packed *packedRound, sequence int32) (batches []record.Batch, _ error) {
	maxBytes := p.configs.MaxBatchBytes()
	limit := min(maxBatchBytes, maxBytes-maxBytes/32) // Compression can enlarge data a little.
	for len(entries) > 0 {
		if entries[0].isWhole {
			batch := r.wholes[entries[0].from]
			batch.Reissue(record.ProducerID(packed.plan.ProducerID), record.ProducerEpoch(packed.plan.ProducerEpoch), sequence)
			batches, entries, sequence = append(batches, batch), entries[1:], record.AddSequence(sequence, batch.Count())
			continue
		}
		count, size := 0, record.HeaderSize
		for ; count < len(entries) && !entries[count].isWhole; count++ {
			if size += int(entries[count].to-entries[count].from) + entryOverhead; size > limit && count > 0 {
				break
			}
		}
		encode := func(codec record.Codec) record.Batch {
			if p.builders[codec] == nil {
				p.builders[codec] = record.NewBuilder(codec, 0)
			}
			builder := p.builders[codec]
			builder.ResetIn(packed.memory)
			builder.SetProducer(record.ProducerID(packed.plan.ProducerID), record.ProducerEpoch(packed.plan.ProducerEpoch), sequence, false)
			for _, e := range entries[:count] {
				builder.AppendEncoded(e.timestamp, r.fields[e.from:e.to])
			}
			return builder.BuildInPlace()
		}
		batch := encode(entries[0].codec)
		if batch.Size() > maxBytes { // A file does not say that the record was compressed.
			batch = encode(record.Zstd)
		}
		if batch.Size() > maxBytes {
			return nil, fmt.Errorf("a record of source partition %d needs a batch of %d bytes, above the target's limit of %d: %w",
				entries[0].sourcePartition, batch.Size(), maxBytes, kerr.MessageTooLarge)
		}
		if batch.Codec() == record.None {
			packed.memory = packed.memory[:min(len(packed.memory)+batch.Size(), cap(packed.memory))]
		}
		batches, entries, sequence = append(batches, batch), entries[count:], record.AddSequence(sequence, int32(count))
	}
	return batches, nil
}

// reserve counts batches against the target's retention.bytes. It fails if the target would then delete records that the source keeps.
func (p *packer) reserve(partition int, batches []record.Batch) error {
	for _, b := range batches {
		p.written[partition] += int64(b.Size())
	}
	limit := p.configs.Retention().Bytes
	if limit == 0 || p.written[partition] <= limit || p.target.AllowsExpired {
		return nil
	}
	// The source exceeds its own limit too, because it deletes whole segments.
	if source := p.source.Describe(); source.Configs != nil && p.partitions >= source.Partitions {
		if sourceLimit := source.Configs.Retention().Bytes; sourceLimit > 0 && sourceLimit <= limit {
			return nil
		}
	}
	return fmt.Errorf("%s would exceed the topic's retention.bytes of %s, and delete copied records: raise the limit with "+
		"`jocko config set topic %s retention.bytes=-1`, or add --allow-expired",
		client.PartitionName(p.target.Name, int32(partition)), config.HumanBytes(limit), p.target.Name)
}
