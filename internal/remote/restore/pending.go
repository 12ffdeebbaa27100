package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A deleted topic gets its final checkpoint some time after its deletion. A restore before then would find an earlier state of the topic,
// or even an earlier topic, so it waits.

// pendingWait is how long a request waits for final checkpoints. That is enough unless a topic has a backlog or a problem.
const pendingWait = 5 * time.Second

// awaitSaved waits until list returns no deleted topic, for at most pendingWait.
func (r *Restorer) awaitSaved(ctx context.Context, list func(*metadata.Image) []*protocol.HiddenTopicRecord) {
	ctx, cancel := context.WithTimeout(ctx, pendingWait)
	defer cancel()
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { return len(list(r.opts.Store.Image())) > 0, nil }) // The caller reports the rest.
}

// listAwaited returns the deleted topics without a final checkpoint that a request may mean, if it is for the cluster's own backup.
func listAwaited(img *metadata.Image, req *Request) []*protocol.HiddenTopicRecord {
	return slices.DeleteFunc(slices.Collect(img.DeletedTopics()), func(t *protocol.HiddenTopicRecord) bool {
		// A restore by name never selects a replaced topic.
		isNamed := slices.Contains(req.Topics, t.TopicId.String()) || slices.Contains(req.Topics, t.Name) && !t.WasReplaced
		wantsEarlierState := req.Checkpoint != 0 || req.AtMs != 0 && req.AtMs < t.SinceMs-1
		isOtherBackup := req.BackupId != "" && req.BackupId != img.Backup().Id
		return !isNamed || wantsEarlierState || isOtherBackup
	})
}

// checkSaved adds a blocker for each topic that the request must wait for, and reports whether there was none.
func (p *plan) checkSaved() bool {
	for _, t := range listAwaited(p.img, p.req) {
		if p.backupID != p.img.Backup().Id {
			break
		}
		text := "the deleted topic is not completely in the backup yet: " + describeWait(t)
		if t.Problem != "" {
			text += ". If that cannot be fixed, `jocko backup abandon " + t.Name + "` gives up the rest"
		}
		p.blockers.Add(t.Name, text)
		p.response.IsEarly = true
	}
	return !p.response.IsEarly
}

// describeWait says what a deleted topic waits for.
func describeWait(t *protocol.HiddenTopicRecord) string {
	switch {
	case t.Problem != "":
		return t.Problem
	case t.PendingOffsets > 0:
		return fmt.Sprintf("its last %s are being uploaded", formatOffsetCount(t.PendingOffsets))
	}
	return "its last records are being uploaded"
}
