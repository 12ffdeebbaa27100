package controller

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JockoVersion is the feature that gates metadata record types, because a node stops at a record that it cannot
// apply. A new cluster starts at the highest level. An upgraded cluster keeps its level, and can be rolled back, until
// an operator or a record needs a higher one (decision 0034).
const JockoVersion = "jocko.version"

// The levels of JockoVersion.
const (
	baseLevel   = 5 // any record raises a lower level to this one
	mirrorLevel = 6 // adds mirrors
	bucketLevel = 8 // adds the online backup and tiered storage; level 7 was never released, and adds nothing
	// journalLevel adds hidden topics and trims. It also adds the journal of a log directory, which an older version would ignore.
	journalLevel = 9
)

// oldestPeerLevel is the highest level of the oldest version that may register a broker, which is 1.0.0. So a record can raise
// the cluster to this level at any time. A record that needs a higher level must wait until every node supports that level.
const oldestPeerLevel = bucketLevel

// AllowsJournal reports whether the log directories may have journals. The metadata log of a node that has applied img then keeps
// older versions from starting.
func AllowsJournal(img *metadata.Image) bool { return img.Feature(JockoVersion) >= journalLevel }

// CanHideRecords reports whether a HiddenTopicRecord or a TrimRecord may be committed, because no node runs an older version.
func CanHideRecords(img *metadata.Image) bool {
	update := &protocol.UpdateFeaturesRequestFeatureUpdateKey{Feature: JockoVersion, MaxVersionLevel: journalLevel}
	return img.Feature(JockoVersion) >= journalLevel || unsupportedByBrokerReason(img, update) == ""
}

// unregisteredNode returns a node that replicates the metadata log but has not registered a broker.
func unregisteredNode(img *metadata.Image) (id metadata.BrokerID, found bool) {
	for n := range img.Nodes() {
		if img.Broker(n.ID) == nil {
			return n.ID, true
		}
	}
	return 0, false
}

// withRequiredLevel returns records, preceded by a record that raises JockoVersion if they need it. Any record needs
// baseLevel.
func withRequiredLevel(img *metadata.Image, records []metadata.Record) []metadata.Record {
	var level int16
	switch current := img.Feature(JockoVersion); {
	case img.ClusterID() == "": // newCluster sets the level
		return records
	case current < journalLevel && slices.ContainsFunc(records, needsJournalLevel):
		level = journalLevel
	case current < bucketLevel && slices.ContainsFunc(records, needsBucketLevel):
		level = bucketLevel
	case current < mirrorLevel && slices.ContainsFunc(records, needsMirrorLevel):
		level = mirrorLevel
	case current < baseLevel && len(records) > 0:
		level = baseLevel
	default:
		return records
	}
	return append([]metadata.Record{&protocol.FeatureLevelRecord{Name: JockoVersion, FeatureLevel: level}}, records...)
}

func needsMirrorLevel(r metadata.Record) bool {
	_, isMirror := r.(*protocol.MirrorRecord)
	return isMirror
}

func needsBucketLevel(r metadata.Record) bool {
	switch r.(type) {
	case *protocol.BackupRecord, *protocol.ArchiveRecord, *protocol.RestoreRecord:
		return true
	}
	return false
}

// needsJournalLevel reports whether a record may be committed only if CanHideRecords holds.
func needsJournalLevel(r metadata.Record) bool {
	switch r.(type) {
	case *protocol.HiddenTopicRecord, *protocol.TrimRecord:
		return true
	}
	return false
}
