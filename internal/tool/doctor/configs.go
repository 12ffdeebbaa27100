package doctor

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// perNodeKeys matches the configs that describe one node, and so may differ: its identity, addresses, paths and the
// sizes that follow from its hardware.
var perNodeKeys = regexp.MustCompile(`^(node\.id|broker\.(id|rack)|process\.roles|cluster\.(join|bootstrap\.expect))$|` +
	`listeners?$|^(listener\.|logger\.|controller\.quorum\.)|\.(dirs?|file|location|path|threads|capacity\.bytes)$|` +
	`^ssl\.keystore\.|throttled\.rate$|advertise`)

// brokerValue is the value of a config on one broker.
type brokerValue struct {
	broker int32
	*client.ConfigEntry
}

// checkConfigs reports configs that were set to different values on different brokers. Topics then behave according
// to which broker leads them.
func checkConfigs(ctx context.Context, c *cluster, r *result) error {
	if len(c.brokers) < 2 {
		return nil
	}
	described, err := client.DescribeBrokerConfigs(ctx, c.adm)
	r.skip(err)
	// Brokers do not return sensitive values, so those cannot be compared.
	byKey := make(map[string][]brokerValue)
	for _, found := range described {
		id, _ := strconv.ParseInt(found.Name, 10, 32) // it is the ID that was requested
		for j := range found.Configs {
			if e := &found.Configs[j]; !e.Sensitive && !perNodeKeys.MatchString(e.Key) {
				byKey[e.Key] = append(byKey[e.Key], brokerValue{int32(id), e})
			}
		}
	}
	f := Finding{
		ID: "config-drift", Severity: Warning, Summary: "brokers have different configs",
		Fix: "Remove the per-broker overrides, and give all brokers the same properties file.",
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		line := describeDrift(key, byKey[key])
		if line == "" {
			continue
		}
		f.addEvidence(Subject{}, line)
		for _, v := range byKey[key] {
			if !v.isSet() {
				continue
			}
			id := strconv.Itoa(int(v.broker))
			f.show("jocko config describe broker " + id)
			if v.Source == kmsg.ConfigSourceDynamicBrokerConfig.String() {
				c.suggestConfigChange(ctx, &f, formatCommand("config unset broker", "", id, key),
					client.ConfigResource{Kind: kmsg.ConfigResourceTypeBroker, Name: id},
					client.ConfigChange{Op: kmsg.IncrementalAlterConfigOpDelete, Key: key})
			}
		}
	}
	r.addFinding(f)
	return nil
}

// isSet reports whether the value was set for this broker alone.
func (v brokerValue) isSet() bool {
	return v.Source == kmsg.ConfigSourceDynamicBrokerConfig.String() || v.Source == kmsg.ConfigSourceStaticBrokerConfig.String()
}

// describeDrift returns the evidence for one key, or "" if the brokers agree. Defaults may depend on the machine or the
// version, so at least one value must have been set.
func describeDrift(key string, values []brokerValue) string {
	brokers := make(map[string][]int32)
	for _, v := range values {
		brokers[v.ValueText()] = append(brokers[v.ValueText()], v.broker)
	}
	if len(brokers) < 2 || !slices.ContainsFunc(values, brokerValue.isSet) {
		return ""
	}
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(brokers)) {
		parts = append(parts, fmt.Sprintf("%q on %s", value, health.NameIDs("broker", brokers[value]...)))
	}
	return key + " is " + strings.Join(parts, " and ")
}
