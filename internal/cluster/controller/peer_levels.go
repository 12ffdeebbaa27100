package controller

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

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

func supportsLevel(b *metadata.Broker, level int16) bool {
	return slices.ContainsFunc(b.Features, func(f metadata.SupportedFeature) bool {
		return f.Name == JockoVersion && f.Max >= level
	})
}
