package records

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Start is the start position in each partition.
type Start struct {
	At       int64 // a timestamp, a special timestamp or an offset
	Absolute bool  // At is an offset
	Back     int64 // records before the end; only with AtLatest
}

// End is the stop position in each partition.
type End struct {
	Now   bool // stop at the end offsets at the time of resolution
	Until *Start
}

func (e End) isBounded() bool { return e.Now || e.Until != nil }

// topicRef identifies a topic in requests: by ID if the cluster has topic IDs, otherwise by name.
type topicRef struct {
	name string
	id   [16]byte
}

// position is the read position in a partition.
type position struct {
	topic     *topicRef
	partition int32
	offset    int64 // of the next record to read; -1 if unresolved
	end       int64 // stop offset; -1 if unbounded
	committed int64 // last offset committed to the group; -1 if none; unused without a group
}

func (p *position) done() bool { return p.end >= 0 && p.offset >= p.end }

// isUnresolved reports whether the offset is not known yet, because the partition was offline when it was assigned.
func (p *position) isUnresolved() bool { return p.offset < 0 }

func (p *position) id() protocol.TopicPartition {
	return protocol.TopicPartition{Topic: p.topic.name, Partition: p.partition}
}

// String returns the partition's name.
func (p *position) String() string { return p.id().String() }

// offsetLister lists offsets for partitions of any topics.
type offsetLister struct {
	wire       *kgo.Client
	partitions []protocol.TopicPartition
	isolation  int8
}

func (l *offsetLister) at(ctx context.Context, at int64) (client.Offsets, error) {
	return client.ListOffsets(ctx, l.wire, l.partitions, at, l.isolation)
}

// resolve converts p to an offset in each partition, given their start and end offsets. A time after the last record
// resolves to the end offset.
func (l *offsetLister) resolve(ctx context.Context, p Start,
	starts, ends client.Offsets,
) (client.Offsets, error) {
	var found client.Offsets
	if !p.Absolute && p.At != client.AtLatest {
		var err error
		if found, err = l.at(ctx, p.At); err != nil {
			return nil, err
		}
	}
	offsets := make(client.Offsets, len(l.partitions))
	for _, id := range l.partitions {
		switch {
		case p.Absolute:
			offsets[id] = p.At
		case p.Back > 0:
			offsets[id] = max(ends[id]-p.Back, starts[id])
		case p.At == client.AtLatest || found[id] < 0:
			offsets[id] = ends[id]
		default:
			offsets[id] = found[id]
		}
	}
	return offsets, nil
}

// resolveEnd returns the stop offset of each partition, or nil if unbounded.
func (l *offsetLister) resolveEnd(ctx context.Context, e End,
	starts, ends client.Offsets,
) (client.Offsets, error) {
	switch {
	case e.Until == nil && e.Now:
		return ends, nil
	case e.Until == nil:
		return nil, nil
	}
	stops, err := l.resolve(ctx, *e.Until, starts, ends)
	for id := range stops {
		if e.Now {
			stops[id] = min(stops[id], ends[id])
		}
	}
	return stops, err
}

// startPositions resolves the consumer's start and end to a position for each partition of the topics.
func (c *Consumer) startPositions(ctx context.Context, topics []readTopic) ([]*position, error) {
	l := c.newLister(listPartitions(topics))
	start := c.opt.Start
	// A leader without a controller may serve records but no end offset, so that is requested only if it is needed.
	var b logBounds
	var stops client.Offsets
	if start != (Start{At: client.AtEarliest}) || c.opt.End.isBounded() {
		var err error
		if b, stops, err = c.resolveStops(ctx, l); err != nil {
			return nil, err
		}
	}
	from, err := l.resolve(ctx, start, b.starts, b.ends)
	if err != nil {
		return nil, err
	}
	byName := indexTopics(topics)
	positions := make([]*position, len(l.partitions))
	for i, id := range l.partitions {
		p := &position{topic: byName[id.Topic], partition: id.Partition, offset: from[id], end: -1}
		if start.Absolute && (start.At < b.starts[id] || start.At > b.lastValid(id)) {
			return nil, fmt.Errorf("%s holds offsets %d to %d, not %d: %w",
				p, b.starts[id], b.lastValid(id), start.At, kerr.OffsetOutOfRange)
		}
		if stop, ok := stops[id]; ok {
			p.end = stop
		}
		positions[i] = p
	}
	return positions, nil
}

// Selected is the part of a topic that a consumer with an end would read now.
type Selected struct {
	Ranges           map[int32]OffsetRange
	LogStarts        map[int32]int64
	OpenTransactions []OpenTransaction
}

// SelectRanges resolves the start and the end of options that name one topic. It fails like OpenConsumer.
func SelectRanges(ctx context.Context, adm client.Client, o ConsumeOptions) (Selected, error) {
	ctx, cancel := adm.WithRequestTimeout(ctx, o.Timeout)
	defer cancel()
	topics, err := o.Topics.find(ctx, adm, o.Partitions)
	if err != nil {
		return Selected{}, err
	}
	c := &Consumer{opt: o, lookup: adm.Wire}
	positions, err := c.startPositions(ctx, topics[:1])
	if err != nil {
		return Selected{}, err
	}
	selected := Selected{Ranges: map[int32]OffsetRange{}, LogStarts: map[int32]int64{}, OpenTransactions: c.openTransactions}
	for _, p := range positions {
		selected.Ranges[p.partition] = OffsetRange{p.offset, p.end}
	}
	lister := c.newLister(listPartitions(topics[:1]))
	starts, err := lister.at(ctx, client.AtEarliest)
	for id, start := range starts {
		selected.LogStarts[id.Partition] = start
	}
	return selected, err
}
