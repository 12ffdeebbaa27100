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
	described, errs := queryBrokers(c, func(b broker) ([]client.Configs, error) {
		resource := client.ConfigResource{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(b.id))}
		return client.DescribeConfigs(ctx, c.adm, []client.ConfigResource{resource}, nil, false)
	})
	r.skipAll(errs)
	// Brokers do not return sensitive values, so those cannot be compared.
	byKey := make(map[string][]brokerValue)
	for i, found := range described {
		if errs[i] != nil {
			continue
		}
		for j := range found[0].Configs {
			if e := &found[0].Configs[j]; !e.Sensitive && !perNodeKeys.MatchString(e.Key) {
				byKey[e.Key] = append(byKey[e.Key], brokerValue{c.brokers[i].id, e})
			}
		}
	}
	f := Finding{
		ID: "config-drift", Severity: Warning, Summary: "brokers have different configs",
		Fix: "Remove the per-broker overrides, and give all brokers the same properties file.",
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if line, commands := describeDrift(key, byKey[key]); line != "" {
			f.Evidence = append(f.Evidence, line)
			f.Commands = append(f.Commands, commands...)
		}
	}
	r.addFinding(f)
	return nil
}

// describeDrift returns the evidence and the commands for one key, or nothing if the brokers agree. Defaults may
// depend on the machine or the version, so at least one value must have been set.
func describeDrift(key string, values []brokerValue) (line string, commands []string) {
	brokers := make(map[string][]int32)
	for _, v := range values {
		brokers[v.ValueText()] = append(brokers[v.ValueText()], v.broker)
		switch v.Source {
		case kmsg.ConfigSourceDynamicBrokerConfig.String():
			commands = append(commands, formatCommand("config unset broker", "", fmt.Sprint(v.broker), key))
		case kmsg.ConfigSourceStaticBrokerConfig.String():
			commands = append(commands, fmt.Sprintf("jocko config describe broker %d", v.broker))
		}
	}
	if len(brokers) < 2 || len(commands) == 0 {
		return "", nil
	}
	var parts []string
	for _, value := range slices.Sorted(maps.Keys(brokers)) {
		parts = append(parts, fmt.Sprintf("%q on %s", value, client.NameIDs("broker", brokers[value]...)))
	}
	return key + " is " + strings.Join(parts, " and "), commands
}
