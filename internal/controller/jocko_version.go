package controller

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JockoVersion is the feature that gates metadata record types, because a node stops at a record that it cannot
// apply. A new cluster starts at the highest level. An upgraded cluster keeps its level, and can be rolled back, until
// an operation needs a higher one and every node supports it (decision 0034).
const JockoVersion = "jocko.version"

// securityLevel is the level of JockoVersion that adds records for ACLs, SCRAM credentials, delegation tokens and
// client quotas.
const securityLevel = 1

// requireSecurityRecords returns UNSUPPORTED_VERSION if the cluster has a node that may be unable to apply security
// records. An operation must call it before generating one.
func requireSecurityRecords(img *metadata.Image) error {
	if img.Feature(JockoVersion) >= securityLevel {
		return nil
	}
	id, found := nodeWithoutLevel(img, securityLevel)
	if !found {
		return nil
	}
	return protocol.Reject(protocol.ErrUnsupportedVersion, fmt.Sprintf(
		"ACLs, SCRAM users, delegation tokens and quotas need %s %d, which node %d does not support. "+
			"Upgrade and start that node, or remove it from the cluster.", JockoVersion, securityLevel, id))
}

// nodeWithoutLevel returns a node that is not known to support a level of JockoVersion. Offline nodes count, and so
// do nodes that replicate the metadata log but have not registered a broker.
func nodeWithoutLevel(img *metadata.Image, level int16) (id metadata.BrokerID, found bool) {
	if id, found := unregisteredNode(img); found {
		return id, true
	}
	for b := range img.Brokers() {
		if !slices.ContainsFunc(b.Features, func(f metadata.SupportedFeature) bool {
			return f.Name == JockoVersion && f.Max >= level
		}) {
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

// withRequiredLevel returns records, preceded by a record that raises JockoVersion if they need it.
func withRequiredLevel(img *metadata.Image, records []metadata.Record) []metadata.Record {
	if img.Feature(JockoVersion) >= securityLevel || !slices.ContainsFunc(records, metadata.IsSecurityRecord) {
		return records
	}
	level := &protocol.FeatureLevelRecord{Name: JockoVersion, FeatureLevel: securityLevel}
	return append([]metadata.Record{level}, records...)
}
