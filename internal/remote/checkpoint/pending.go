package checkpoint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/failure"
)

// This file describes the records that clients have deleted, and that the disks keep for the backup.

// These are the values of protocol.PendingTopic.Reason.
const (
	pendingDeleted  = "deleted"
	pendingReplaced = "replaced"
	pendingTrimmed  = "trimmed"
)

// ListPending returns the topics whose hidden records wait for the backup, the longest waiting first.
func ListPending(img *metadata.Image) []protocol.PendingTopic {
	pending := listPendingDeletions(img)
	for trim := range img.HeldTrims() { // The trims of a topic are adjacent.
		t := img.TopicByID(trim.TopicId)
		if t.IsHidden() {
			continue
		}
		if len(pending) == 0 || pending[len(pending)-1].TopicId != t.ID {
			pending = append(pending, protocol.PendingTopic{Name: t.Name, TopicId: t.ID, Reason: pendingTrimmed, SinceMs: trim.SinceMs})
		}
		last := &pending[len(pending)-1]
		last.SinceMs = min(last.SinceMs, trim.SinceMs)
		last.Offsets += trim.Start - trim.ReleasedTo
	}
	slices.SortFunc(pending, func(a, b protocol.PendingTopic) int {
		return cmp.Or(cmp.Compare(a.SinceMs, b.SinceMs), strings.Compare(a.Name, b.Name))
	})
	return pending
}

func listPendingDeletions(img *metadata.Image) (pending []protocol.PendingTopic) {
	for r := range img.DeletedTopics() {
		t := protocol.PendingTopic{
			Name: r.Name, TopicId: r.TopicId, Reason: pendingDeleted, SinceMs: r.SinceMs, Offsets: r.PendingOffsets, Problem: r.Problem,
		}
		if r.WasReplaced {
			t.Reason = pendingReplaced
		}
		pending = append(pending, t)
	}
	return pending
}

// ListStuckDeletions says which deleted topics a problem has kept waiting for as long as an outdated backup may wait. It does not block.
func (c *Checkpointer) ListStuckDeletions(img *metadata.Image) (lines []string) {
	for r := range img.DeletedTopics() {
		patience := max(3*time.Duration(img.Backup().IntervalMs)*time.Millisecond, minAlertAge)
		if r.Problem != "" && c.opts.Now().Sub(time.UnixMilli(r.SinceMs)) > patience && len(lines) < failure.MaxLines {
			lines = append(lines, fmt.Sprintf("the deleted topic %s stays on the disks until the backup has it, or until `jocko backup abandon %s`: %s",
				r.Name, r.Name, r.Problem))
		}
	}
	return lines
}
