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
// level of the brokers' version (KIP-584). It fails if any broker, live or not, does not support a level. It
// returns the features that change, sorted by name.
func UpgradeFeatures(ctx context.Context, adm Client, levels map[string]int16, dryRun bool) ([]FeatureUpgrade, error) {
	cluster, err := describeBrokers(ctx, adm)
	if err != nil {
		return nil, err
	}
	current := cluster.Features
	supported, err := describeSupportedFeatures(ctx, adm, cluster.Brokers)
	if err != nil {
		return nil, err
	}
	if len(levels) == 0 {
		if levels, err = findCommonLevels(supported); err != nil {
			return nil, err
		}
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

// describeSupportedFeatures returns the highest level of each feature, by live broker.
func describeSupportedFeatures(ctx context.Context, adm Client, brokers []Broker) (map[int32]map[string]int16, error) {
	supported := make(map[int32]map[string]int16)
	for _, b := range brokers {
		if b.Fenced {
			continue
		}
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = softwareName, KafkaRelease
		resp, err := req.RequestWith(ctx, adm.Wire.Broker(int(b.ID)))
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", b.ID, err)
		}
		supported[b.ID] = make(map[string]int16)
		for _, f := range resp.SupportedFeatures {
			supported[b.ID][f.Name] = f.MaxVersion
		}
	}
	return supported, nil
}

// findCommonLevels returns the highest levels of the brokers, or an error that names a broker with a lower one.
func findCommonLevels(supported map[int32]map[string]int16) (map[string]int16, error) {
	highest := make(map[string]int16)
	for _, levels := range supported {
		for name, level := range levels {
			highest[name] = max(highest[name], level)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(supported)) {
		for _, name := range slices.Sorted(maps.Keys(highest)) {
			if level := supported[id][name]; level < highest[name] {
				return nil, fmt.Errorf("broker %d has not been upgraded: it supports %s up to level %d, and other brokers up to %d",
					id, name, level, highest[name])
			}
		}
	}
	return highest, nil
}

// jockoVersionFeature is the feature that only Jocko has.
const jockoVersionFeature = "jocko.version"
