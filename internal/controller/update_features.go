package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// MetadataVersion is the feature that says which Kafka release the metadata is written for.
const MetadataVersion = "metadata.version"

// elrFeature enables eligible leader replicas (KIP-966) at level 1.
const elrFeature = "eligible.leader.replicas.version"

// A Feature is a feature this version knows, the levels it can work at, and the level that a new
// cluster begins with.
type Feature struct {
	Name     string
	Min, Max int16
	New      int16
}

// Features are the features this version knows, by name. Those of coordinators that aren't there
// are at 0, "off".
var Features = []Feature{
	{elrFeature, 0, 1, 1},
	{"group.version", 0, 1, 1},
	{"kraft.version", 0, 1, 1},
	{MetadataVersion, 7, 33, 33},
	{"share.version", 0, 0, 0},
	{"streams.version", 0, 0, 0},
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

// The kinds of feature updates (KIP-584).
const (
	upgrade         = 1
	safeDowngrade   = 2
	unsafeDowngrade = 3
)

// UpdateFeatures changes the finalized levels of features, all or none. Version 0 says the kind of
// an update in its own way. Up to version 1 the response has a result for each feature, as often as
// the request names it.
func (c *Client) UpdateFeatures(ctx context.Context, m *protocol.UpdateFeaturesRequest,
	version int16,
) *protocol.UpdateFeaturesResponse {
	if version == 0 {
		setKinds(m)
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

// setKinds says the kinds of updates as later versions do.
func setKinds(m *protocol.UpdateFeaturesRequest) {
	for i := range m.FeatureUpdates {
		u := &m.FeatureUpdates[i]
		u.UpgradeType = upgrade
		if u.AllowDowngrade {
			u.UpgradeType = unsafeDowngrade
		}
	}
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

// updateFeatures decides on an UpdateFeatures request.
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

// lastUpdates are the updates of a request. Of several for one feature the last holds.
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

// checkUpdate tells why a feature can't go to a level.
func checkUpdate(img *metadata.Image, u *protocol.UpdateFeaturesRequestFeatureUpdateKey) error {
	reason := refusedLevel(feature(u.Feature), img.Feature(u.Feature), u)
	if reason == "" {
		reason = refusedByBroker(img, u)
	}
	if reason == "" {
		return nil
	}
	return protocol.Refuse(protocol.ErrInvalidUpdateVersion,
		"The update failed for all features since the following feature had an error: "+reason)
}

// refusedLevel is the reason, "" if there is none; f is nil for a feature that isn't known.
func refusedLevel(f *Feature, current int16,
	u *protocol.UpdateFeaturesRequestFeatureUpdateKey,
) string {
	invalid := func(why string) string {
		return fmt.Sprintf("Invalid update version %d for feature %s. %s", u.MaxVersionLevel,
			u.Feature, why)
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
	}
	return ""
}

// refusedByBroker is the reason if a broker is of a version that doesn't know the level, "" if all know it.
// One that is down counts too: it couldn't come back.
func refusedByBroker(img *metadata.Image, u *protocol.UpdateFeaturesRequestFeatureUpdateKey) string {
	level := u.MaxVersionLevel
	for b := range img.Brokers() {
		var known metadata.SupportedFeature // at 0, "off", if the broker doesn't name it
		for _, f := range b.Features {
			if f.Name == u.Feature {
				known = f
			}
		}
		if level >= known.Min && level <= known.Max {
			continue
		}
		why := fmt.Sprintf("only supports versions %d-%d", known.Min, known.Max)
		if known.Max == 0 {
			why = "does not support this feature."
		}
		return fmt.Sprintf("Invalid update version %d for feature %s. Broker %d %s", level, u.Feature, b.ID, why)
	}
	return ""
}

// newCluster is what the metadata log of a new cluster begins with.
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
