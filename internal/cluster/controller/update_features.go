package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// MetadataVersion is the feature that selects the Kafka release whose metadata format is used.
const MetadataVersion = "metadata.version"

// elrFeature enables eligible leader replicas (KIP-966) at level 1.
const elrFeature = "eligible.leader.replicas.version"

// These features enable share groups (level 2 adds dead-letter queues) and streams groups. A node that does not
// support them would skip these groups' records.
const (
	shareFeature   = "share.version"
	streamsFeature = "streams.version"
)

// A Feature is a supported feature, with its range of levels and the level for a new cluster.
type Feature struct {
	Name     string
	Min, Max int16
	New      int16
}

// Features lists the supported features, sorted by name.
var Features = []Feature{
	{elrFeature, 0, 1, 1},
	{"group.version", 0, 1, 1},
	{JockoVersion, 0, journalLevel, journalLevel},
	{"kraft.version", 0, 1, 1},
	{MetadataVersion, 7, 33, 33},
	{shareFeature, 0, 2, 2},
	{streamsFeature, 0, 1, 1},
	{"transaction.version", 0, 2, 2},
}

func feature(name string) *Feature {
	for i := range Features {
		if Features[i].Name == name {
			return &Features[i]
		}
	}
	return nil
}

// Feature upgrade types (KIP-584).
const (
	upgrade         = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

// UpdateFeatures atomically changes the finalized feature levels. Version 0 uses AllowDowngrade instead of
// UpgradeType. Up to version 1 the response has one result per request entry, including duplicates.
func (c *Client) UpdateFeatures(ctx context.Context, m *protocol.UpdateFeaturesRequest,
	version int16,
) *protocol.UpdateFeaturesResponse {
	if version == 0 {
		setUpgradeTypes(m)
	}
	resp, err := send[*protocol.UpdateFeaturesResponse](ctx, c, m, m.TimeoutMs)
	if err != nil {
		code, text := protocol.CodeAndText(err)
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	if version >= 2 || resp.ErrorCode != 0 {
		return resp
	}
	for _, u := range m.FeatureUpdates {
		resp.Results = append(resp.Results,
			protocol.UpdateFeaturesResponseUpdatableFeatureResult{Feature: u.Feature})
	}
	return resp
}

// setUpgradeTypes converts a version 0 request's AllowDowngrade to UpgradeType.
func setUpgradeTypes(m *protocol.UpdateFeaturesRequest) {
	for i := range m.FeatureUpdates {
		u := &m.FeatureUpdates[i]
		u.UpgradeType = upgrade
		if u.AllowDowngrade {
			u.UpgradeType = unsafeDowngrade
		}
	}
}

func (c *Controller) handleUpdateFeatures(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	if err := CheckRequestSize(request); err != nil {
		return nil, err
	}
	m := request.(*protocol.UpdateFeaturesRequest)
	if m.RetiredBackup { // A broker of 1.0.0 has forwarded it.
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"The active controller runs a newer version of Jocko than this tool and its broker. Upgrade every node, and the tool.")
	}
	return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) { return c.decideUpdateFeatures(img, m) })
}

// decideUpdateFeatures calls updateFeatures and logs the config changes that result from it.
func (c *Controller) decideUpdateFeatures(img *metadata.Image,
	m *protocol.UpdateFeaturesRequest,
) ([]metadata.Record, *protocol.UpdateFeaturesResponse) {
	records, resp := updateFeatures(img, m, c.Broker(img))
	for _, r := range records {
		switch r, _ := r.(*protocol.ConfigRecord); {
		case r == nil:
		case r.Value == nil:
			c.Logger.Warn("removing per-broker min.insync.replicas to enable ELR", "broker", r.ResourceName)
		default:
			c.Logger.Info("setting cluster-wide min.insync.replicas to enable ELR", "value", *r.Value)
		}
	}
	return records, resp
}

// updateFeatures processes an UpdateFeatures request.
func updateFeatures(img *metadata.Image,
	m *protocol.UpdateFeaturesRequest, broker *config.Broker,
) ([]metadata.Record, *protocol.UpdateFeaturesResponse) {
	resp := &protocol.UpdateFeaturesResponse{}
	var records []metadata.Record
	for _, u := range lastUpdates(m) {
		if err := checkUpdate(img, &u); err != nil {
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
			return nil, resp
		}
		if u.Feature == elrFeature && img.Feature(elrFeature) == 0 && u.MaxVersionLevel > 0 {
			records = append(records, unifyMinISR(img, broker)...)
		}
		if img.Feature(u.Feature) != u.MaxVersionLevel {
			records = append(records, &protocol.FeatureLevelRecord{
				Name:         u.Feature,
				FeatureLevel: u.MaxVersionLevel,
			})
		}
	}
	if m.ValidateOnly {
		return nil, resp
	}
	return records, resp
}

// lastUpdates returns the last update for each feature in a request.
func lastUpdates(m *protocol.UpdateFeaturesRequest,
) (out []protocol.UpdateFeaturesRequestFeatureUpdateKey) {
	seen := make(map[string]bool)
	for _, u := range slices.Backward(m.FeatureUpdates) {
		if !seen[u.Feature] {
			seen[u.Feature] = true
			out = append(out, u)
		}
	}
	slices.Reverse(out)
	return out
}

// checkUpdate returns an error if the feature cannot be set to the requested level.
func checkUpdate(img *metadata.Image, u *protocol.UpdateFeaturesRequestFeatureUpdateKey) error {
	reason := invalidLevelReason(feature(u.Feature), img.Feature(u.Feature), u)
	if reason == "" {
		reason = unsupportedByBrokerReason(img, u)
	}
	if reason == "" {
		return nil
	}
	return protocol.Reject(protocol.ErrInvalidUpdateVersion,
		"The update failed for all features since the following feature had an error: "+reason)
}

// invalidLevelReason returns why an update is invalid, or "". f is nil for an unknown feature.
func invalidLevelReason(f *Feature, current int16,
	u *protocol.UpdateFeaturesRequestFeatureUpdateKey,
) string {
	invalid := func(detail string) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. %s", u.MaxVersionLevel,
			u.Feature, detail)
	}
	level := u.MaxVersionLevel
	switch {
	case u.UpgradeType < upgrade || u.UpgradeType > unsafeDowngrade:
		return invalid("The controller does not support the given upgrade type.")
	case level < 0:
		return invalid("A feature version cannot be less than 0.")
	case f == nil:
		return invalid("The controller does not support this feature.")
	case level > f.Max || level < f.Min:
		return invalid(fmt.Sprintf("The controller only supports versions %d-%d", f.Min, f.Max))
	case level < current && u.UpgradeType == upgrade:
		return invalid("Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe downgrade.")
	case level > current && u.UpgradeType != upgrade:
		return invalid("Can't downgrade to a newer version.")
	case level < current && u.Feature == MetadataVersion:
		return fmt.Sprintf("Unsupported metadata.version downgrade from %d to %d. It might delete metadata that the lower version has no record for.", current, level)
	case level < current && u.Feature == JockoVersion:
		return invalid("The metadata log may hold records that the lower version cannot apply.")
	}
	return ""
}

// unsupportedByBrokerReason names a broker that does not support the requested level, or returns "". Offline brokers
// count too, because they could not rejoin.
func unsupportedByBrokerReason(img *metadata.Image, u *protocol.UpdateFeaturesRequestFeatureUpdateKey) string {
	level := u.MaxVersionLevel
	for b := range img.Brokers() {
		var known metadata.SupportedFeature // level 0 (disabled) if the broker does not list it
		for _, f := range b.Features {
			if f.Name == u.Feature {
				known = f
			}
		}
		if level >= known.Min && level <= known.Max {
			continue
		}
		detail := fmt.Sprintf("only supports versions %d-%d", known.Min, known.Max)
		if known.Max == 0 {
			detail = "does not support this feature."
		}
		return fmt.Sprintf("Invalid update version %d for feature %s. Broker %d %s", level, u.Feature, b.ID, detail)
	}
	needsAllNodes := u.Feature == JockoVersion || u.Feature == shareFeature || u.Feature == streamsFeature
	if id, found := unregisteredNode(img); found && needsAllNodes && level > img.Feature(u.Feature) {
		return fmt.Sprintf("Invalid update version %d for feature %s. Node %d has not registered. "+
			"Start it, or run `jocko cluster remove %[3]d`.", level, u.Feature, id)
	}
	return ""
}

// newCluster returns the first records of a new cluster's metadata log.
func newCluster(id string) []metadata.Record {
	records := []metadata.Record{&protocol.ClusterRecord{ClusterId: id}}
	for _, f := range Features {
		if f.New > 0 {
			records = append(records, &protocol.FeatureLevelRecord{
				Name:         f.Name,
				FeatureLevel: f.New,
			})
		}
	}
	return records
}
