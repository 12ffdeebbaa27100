package controller

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JockoVersion is the feature that gates metadata record types, because a node stops at a record that it cannot
// apply. A new cluster starts at the highest level. An upgraded cluster keeps its level, and can be rolled back, until
// an operation needs a higher one and every node supports it (decision 0034).
const JockoVersion = "jocko.version"

// The levels of JockoVersion.
const (
	baseLevel   = 5 // of 1.0.0-rc.1, the oldest supported peer; lower levels were never released
	mirrorLevel = 6 // adds mirrors
	bucketLevel = 8 // adds the online backup and tiered storage; level 7 was never released, and adds nothing
	// journalLevel adds the journal of a log directory. It gates no record, but an older version would ignore the journal.
	journalLevel = 9
)

// AllowsJournal reports whether the log directories may have journals. The metadata log of a node that has applied img then keeps
// older versions from starting.
func AllowsJournal(img *metadata.Image) bool { return img.Feature(JockoVersion) >= journalLevel }

func supportsLevel(b *metadata.Broker, level int16) bool {
	return slices.ContainsFunc(b.Features, func(f metadata.SupportedFeature) bool {
		return f.Name == JockoVersion && f.Max >= level
	})
}

// requireMirrorRecords returns UNSUPPORTED_VERSION if the cluster has a node that may be unable to apply the records of
// mirrors. An operation must call it before generating one.
func requireMirrorRecords(img *metadata.Image) error {
	return requireLevel(img, mirrorLevel, "Mirrors")
}

// RequireBackupRecords returns UNSUPPORTED_VERSION if the cluster has a node that may be unable to apply the records of a backup
// or a restore.
func RequireBackupRecords(img *metadata.Image) error {
	return requireLevel(img, bucketLevel, "Online backups")
}

// RequireTierRecords returns UNSUPPORTED_VERSION if the cluster has a node that may take a tiered partition for an ordinary one.
func RequireTierRecords(img *metadata.Image) error {
	return requireLevel(img, bucketLevel, "Tiered topics")
}

func requireLevel(img *metadata.Image, level int16, features string) error {
	if img.Feature(JockoVersion) >= level {
		return nil
	}
	id, found := nodeWithoutLevel(img, level)
	if !found {
		return nil
	}
	return protocol.Reject(protocol.ErrUnsupportedVersion, fmt.Sprintf(
		"%s need %s %d, which node %d does not support. Upgrade and start that node, or remove it from the cluster.",
		features, JockoVersion, level, id))
}

// nodeWithoutLevel returns a node that is not known to support a level of JockoVersion. Offline nodes count, and so
// do nodes that replicate the metadata log but have not registered a broker.
func nodeWithoutLevel(img *metadata.Image, level int16) (id metadata.BrokerID, found bool) {
	if id, found := unregisteredNode(img); found {
		return id, true
	}
	for b := range img.Brokers() {
		if !supportsLevel(b, level) {
			return b.ID, true
		}
	}
	return 0, false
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
