package client

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FeatureUpgrade is one feature of `cluster upgrade --format json`.
type FeatureUpgrade struct {
	Feature string `json:"feature"`
	From    int16  `json:"from"`
	To      int16  `json:"to"`
	Result  string `json:"result"` // planned or upgraded
}

// UpgradeFeatures atomically raises features to the levels given or, if there are none, all features to the highest
// level that any live broker supports (KIP-584). The controller rejects a level that another broker does not support. It
// returns the features that change, sorted by name.
func UpgradeFeatures(ctx context.Context, adm Client, levels map[string]int16, dryRun bool) ([]FeatureUpgrade, error) {
	current, highest, err := describeFeatures(ctx, adm)
	if err != nil {
		return nil, err
	}
	if len(levels) == 0 {
		levels = highest
		maps.DeleteFunc(levels, func(name string, level int16) bool { return level < current[name] })
	}
	req, upgrades := kmsg.NewPtrUpdateFeaturesRequest(), []FeatureUpgrade{}
	req.ValidateOnly = dryRun
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		if levels[name] == current[name] {
			continue
		}
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = name, levels[name], 1
		req.FeatureUpdates = append(req.FeatureUpdates, u)
		upgrades = append(upgrades, FeatureUpgrade{name, current[name], levels[name], "upgraded"})
		if dryRun {
			upgrades[len(upgrades)-1].Result = "planned"
		}
	}
	if len(upgrades) == 0 {
		return upgrades, nil
	}
	resp, err := req.RequestWith(ctx, adm.Wire)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Results { // up to version 1
		if err := CodeError(r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
	}
	return upgrades, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// describeFeatures returns the finalized feature levels, and the highest levels that a live broker supports.
func describeFeatures(ctx context.Context, adm Client) (current, highest map[string]int16, err error) {
	cluster, err := describeBrokers(ctx, adm)
	if err != nil {
		return nil, nil, err
	}
	current, highest = cluster.Features, make(map[string]int16)
	for _, b := range cluster.Brokers {
		if b.Fenced {
			continue
		}
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = softwareName, KafkaRelease
		resp, err := req.RequestWith(ctx, adm.Wire.Broker(int(b.ID)))
		if err != nil {
			return nil, nil, fmt.Errorf("broker %d: %w", b.ID, err)
		}
		for _, f := range resp.SupportedFeatures {
			highest[f.Name] = max(highest[f.Name], f.MaxVersion)
		}
	}
	return current, highest, nil
}
