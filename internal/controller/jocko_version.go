package controller

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JockoVersion is the feature that gates metadata record types, because a node stops at a record that it cannot
// apply. A new cluster starts at the highest level. An upgraded cluster keeps its level, and can be rolled back, until
// an operation needs a higher one and every node supports it (decision 0034).
const JockoVersion = "jocko.version"

// The levels of JockoVersion.
const (
	securityLevel   = 1 // adds records for ACLs, SCRAM credentials, delegation tokens and client quotas
	intentLevel     = 2 // adds the balancer's intents
	generationLevel = 3 // adds the generations of directories and of the cluster
	tenantLevel     = 4 // adds restrictions that an older node would ignore (needsTenantLevel)
	roleLevel       = 5 // adds nodes that have only one role
	mirrorLevel     = 6 // adds mirrors
)

// StampsDirs reports whether a registration was made by a version that first records it in the log directories (see
// commitlog.Dirs.Stamp).
func StampsDirs(b *metadata.Broker) bool { return supportsLevel(b, generationLevel) }

func supportsLevel(b *metadata.Broker, level int16) bool {
	return slices.ContainsFunc(b.Features, func(f metadata.SupportedFeature) bool {
		return f.Name == JockoVersion && f.Max >= level
	})
}

// requireSecurityRecords returns UNSUPPORTED_VERSION if the cluster has a node that may be unable to apply security
// records. An operation must call it before generating one.
func requireSecurityRecords(img *metadata.Image) error {
	return requireLevel(img, securityLevel, "ACLs, SCRAM users, delegation tokens and quotas")
}

// requireIntentRecords is like requireSecurityRecords for intent records.
func requireIntentRecords(img *metadata.Image) error {
	return requireLevel(img, intentLevel, "Decommissioning, maintenance, rebalancing and replication factor changes")
}

// requireMirrorRecords is like requireSecurityRecords for the records of mirrors.
func requireMirrorRecords(img *metadata.Image) error {
	return requireLevel(img, mirrorLevel, "Mirrors")
}

// requireConnectionLimitSupport returns UNSUPPORTED_VERSION if a change sets a connection limit that one of the cluster's
// nodes would ignore.
func requireConnectionLimitSupport(img *metadata.Image, set map[string]string) error {
	for name := range set {
		if config.IsScopedConnectionLimit(name) {
			return requireLevel(img, tenantLevel, "Connection limits for an address or a listener")
		}
	}
	return nil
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

// withRequiredLevel returns records, preceded by a record that raises JockoVersion if they need it.
func withRequiredLevel(img *metadata.Image, records []metadata.Record) []metadata.Record {
	var level int16
	switch current := img.Feature(JockoVersion); {
	case current < mirrorLevel && slices.ContainsFunc(records, needsMirrorLevel):
		level = mirrorLevel
	case current < roleLevel && slices.ContainsFunc(records, needsRoleLevel):
		level = roleLevel
	case current < tenantLevel && slices.ContainsFunc(records, needsTenantLevel):
		level = tenantLevel
	case current < intentLevel && slices.ContainsFunc(records, metadata.IsIntentRecord):
		level = intentLevel
	case current < securityLevel && slices.ContainsFunc(records, metadata.IsSecurityRecord):
		level = securityLevel
	default:
		return records
	}
	return append([]metadata.Record{&protocol.FeatureLevelRecord{Name: JockoVersion, FeatureLevel: level}}, records...)
}

func needsMirrorLevel(r metadata.Record) bool {
	_, isMirror := r.(*protocol.MirrorRecord)
	return isMirror
}

func needsRoleLevel(r metadata.Record) bool {
	node, isNode := r.(*protocol.NodeRecord)
	return isNode && config.Role(node.Role) != config.Combined
}

// needsTenantLevel reports whether an older node would apply r without enforcing it. An operation must call
// requireLevel before generating such a record.
func needsTenantLevel(r metadata.Record) bool {
	switch r := r.(type) {
	case *protocol.DelegationTokenRecord:
		return len(r.Groups) > 0
	case *protocol.ConfigRecord:
		return r.ResourceType == metadata.BrokerResource && r.Value != nil &&
			(r.Name == config.TopicPolicy.Name || config.IsScopedConnectionLimit(r.Name))
	}
	return false
}
