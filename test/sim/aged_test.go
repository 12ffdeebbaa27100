package sim

import (
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestAgedCampaign ages clusters with random sequences of an operator's actions and mistakes, amid faults, while
// clients produce and consume. Its checks use only the bytes on the disks, the clients' ledgers and what the test itself
// has done:
//
//   - A committed record of which an attached disk holds an intact copy is not destroyed without the operator's consent.
//     If there has always been such a copy, it is served in the end.
//   - A power cut of all machines destroys no committed record.
//   - Every operation finishes, or names a cause that is true.
//   - A node that serves clients has the cluster's metadata.
//   - A consumer group resumes at its last commit, and a share group skips no record.
//   - Every broker reports a partition that a client cannot write or read for ten seconds, and none reports a problem
//     once the cluster has recovered.
//   - The metrics and the client report the lag that the ledger has, for every kind of group.
//   - Every retained checkpoint of the online backup has its objects. A restore has the records that were acknowledged before
//     it, and no aborted record or deleted key.
//   - Each acknowledged record of a topic that is deleted, trimmed or replaced is live or restorable. A failed replacement
//     leaves the live topic, and a repeated one discards nothing.
//   - A tiered topic evicts only what the bucket has, and serves it from there at both isolation levels.
//   - After a lost log, a lost object or compaction, a tiered topic reads identically from the disk, from the bucket and
//     from a restore. A slow consumer receives evicted records too.
func TestAgedCampaign(t *testing.T) {
	tier.Integration(t)
	RunAgedCampaign(t, 4, nil)
}
