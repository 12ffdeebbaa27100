package copier

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// run writes the records. One goroutine reads, fills and packs rounds, and another sends them.
func (c *topicCopy) run(ctx context.Context) (err error) {
	// An interrupt lets the current round finish, so that the next run has nothing to find out.
	s := &sender{topicCopy: c, ctx: context.WithoutCancel(ctx)}
	f := newFiller(ctx, c, s)
	if c.missing == nil && !c.IsDryRun {
		c.state.TargetID = c.writer.topic.ID.String()
		if err := c.store.claim(s.ctx, c.state); err != nil {
			return err
		}
	}
	examinedEarlier := c.state.Examined
	defer func() { err = cmp.Or(s.finish(err), c.checkSameFile(examinedEarlier)) }()
	c.counts.Earlier.Store(c.state.Records)
	if c.state.Round != nil {
		if err := c.completeRound(ctx, f, s); err != nil {
			return err
		}
	}
	ranges := c.chooseRanges()
	c.counts.Selected.Store(countOffsets(ranges))
	f.begin(c.state.Positions, c.partitions)
	f.packer.begin()
	s.start()
	if err := c.source.Read(ctx, ranges, f); err != nil {
		return err
	}
	for partition, r := range ranges { // A range may end with offsets that have no records.
		if r.To != unknownEnd {
			f.round.ends[partition] = max(f.round.ends[partition], r.To)
		}
	}
	if err := f.endRound(); err != nil {
		return err
	}
	f.report()
	return nil
}

// chooseRanges returns what this run reads, and moves the positions to the start of that.
func (c *topicCopy) chooseRanges() map[int32]records.OffsetRange {
	selected, saved := c.source.Select(), c.state.Positions
	positions := make([]int64, max(c.source.Describe().Partitions, len(saved)))
	copy(positions, saved)
	ranges := maps.Clone(selected.Ranges)
	var deleted int64
	for partition, r := range ranges {
		if int(partition) < len(saved) { // The start may be a time such as 2h, which has moved since.
			r.From = max(saved[partition], selected.LogStarts[partition])
			deleted += r.From - saved[partition]
		}
		ranges[partition], positions[partition] = r, r.From
	}
	if deleted > 0 {
		c.warn("since the last run, the source has deleted %s that this copy lacks", client.Plural(deleted, "offset"))
	}
	c.warnOfMissedTombstones()
	c.state.ReadAtMs = c.source.Describe().TimeMs
	if c.state.IsComplete {
		c.state.Bytes = 0
	}
	c.state.Positions, c.state.IsComplete = positions, false
	return ranges
}

// warnOfMissedTombstones warns if compaction may have removed a tombstone since the last run. The copy then keeps the deleted key.
func (c *topicCopy) warnOfMissedTombstones() {
	source := c.source.Describe()
	if source.Configs == nil || !source.Configs.Retention().IsCompacted || c.state.Records == 0 {
		return
	}
	limit, err := strconv.ParseInt(source.Configs.Effective[config.DeleteRetentionMs.Name], 10, 64)
	if err == nil && source.TimeMs-c.state.ReadAtMs > limit {
		c.warn("the last run is older than the source's %s, so the copy may keep keys that were deleted since: "+
			"for an exact copy, delete %s and repeat the command", config.DeleteRetentionMs.Name, c.target.Name)
	}
}

// checkSameFile fails if a file has more records below the progress than earlier runs have read, and so is not the file that they loaded.
func (c *topicCopy) checkSameFile(examined int64) error {
	if file, isFile := c.source.(*FileSource); isFile && file.skipped > examined {
		return fmt.Errorf("an earlier run has loaded another version of %s, which lacked at least %s of this one, and those are not in %s: "+
			"delete the topic and repeat the command, or add --again to load all records once more",
			file.name, client.Plural(file.skipped-examined, "record"), c.target.Name)
	}
	return nil
}

// completeRound sends the records that are missing from the last round of an earlier run. It continues that run's sequences, so the broker
// rejects whatever of those records is still on its way.
func (c *topicCopy) completeRound(ctx context.Context, f *filler, s *sender) error {
	plan, selected := c.state.Round, c.source.Select()
	ranges := make(map[int32]records.OffsetRange)
	for partition, from := range c.state.Positions {
		if _, isSelected := selected.Ranges[int32(partition)]; isSelected {
			ranges[int32(partition)] = records.OffsetRange{From: max(from, selected.LogStarts[int32(partition)]), To: plan.Ends[partition]}
		}
	}
	f.begin(c.state.Positions, plan.Partitions)
	f.isReplaying = true
	err := c.source.Read(ctx, ranges, f)
	f.isReplaying = false
	if err != nil {
		return err
	}
	starts, err := c.writer.listOffsets(ctx, client.AtEarliest)
	if err != nil {
		return err
	}
	f.round.sort()
	f.packed.plan = plan
	queues := make(map[int32][]record.Batch)
	for _, w := range plan.Writes {
		written, err := c.writer.countWritten(ctx, plan, w, max(w.MinOffset, starts[w.Partition]))
		if err != nil {
			return err
		}
		c.counts.Earlier.Add(int64(written))
		// If the source has since removed some of the records, it is unknown which. Counting from the end then loses none of the others.
		entries := f.round.entries[w.Partition]
		missing := entries[max(len(entries)-int(w.Count-written), 0):]
		if len(missing) == 0 {
			continue
		}
		if queues[w.Partition], err = f.packer.build(f.round, missing, f.packed, record.AddSequence(w.Sequence, written)); err != nil {
			return err
		}
	}
	if err := s.send(queues); err != nil {
		return err
	}
	c.state.Records = c.counts.Earlier.Load() + c.counts.Written.Load()
	c.state.Positions, c.state.Round = plan.Ends, nil
	c.state.Examined += f.round.examined
	return nil
}
