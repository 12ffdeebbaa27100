package declared

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// A broker applies an edited file at its next start, which may be an unattended restart long after the edit. An operator may
// have extended a retention in the meantime, for example during an incident. So a starting broker never shortens a retention
// that did not come from a file. Only `jocko apply` does, where someone reads its warning.

// withholdRetentionChanges returns the edits that a starting broker may make. Each element of edits has only the configs that
// the plan would set, and declared holds the topics as they are in the file.
//
// If an operator has set a topic's retention by hand, and its edit could delete records, the result lacks all retention configs
// of that edit. Plan.Withheld describes them.
func (p *Plan) withholdRetentionChanges(ctx context.Context, edits, declared []Topic) ([]Topic, error) {
	byName := make(map[string]Topic)
	for _, t := range declared {
		byName[t.Name] = t
	}
	var names []string
	for _, t := range edits {
		names = append(names, t.Name)
	}
	current, err := readConfigs(ctx, p.adm, names, client.RetentionConfigs)
	if err != nil {
		return nil, err
	}
	var remaining []Topic
	for _, t := range edits {
		setByHand := p.listSetByHand(byName[t.Name], current[t.Name])
		if len(setByHand) > 0 && client.MayDeleteRecords(current[t.Name], t.Configs) {
			withheld := maps.Clone(t.Configs)
			maps.DeleteFunc(withheld, func(key, _ string) bool { return !slices.Contains(client.RetentionConfigs, key) })
			t.Configs = maps.Clone(t.Configs)
			maps.DeleteFunc(t.Configs, func(key, _ string) bool { return slices.Contains(client.RetentionConfigs, key) })
			p.Withheld = append(p.Withheld, fmt.Sprintf(
				"topic %s: the file's %s would delete records, and the current %s did not come from the "+
					"file; correct the file or, to delete the records, run `jocko apply` with the file",
				t.Name, strings.Join(joinSettings(withheld), ", "), strings.Join(setByHand, ", ")))
		}
		if len(t.Configs) > 0 {
			remaining = append(remaining, t)
		}
	}
	return remaining, nil
}

// listSetByHand returns those of a topic's current configs that an operator has chosen, as sorted key=value pairs.
func (p *Plan) listSetByHand(declared Topic, current []client.ConfigEntry) (pairs []string) {
	for _, c := range current {
		if c.Value != nil && p.isSetByHand(declared, c) {
			pairs = append(pairs, c.Key+"="+*c.Value)
		}
	}
	slices.Sort(pairs)
	return pairs
}

// isSetByHand reports whether the current value of a config is due to an operator's command, and not to a file.
func (p *Plan) isSetByHand(declared Topic, current client.ConfigEntry) bool {
	value := canonicalValue(*current.Value)
	lastApplied := p.lastApplied(declared.setting(current.Key).key())
	inFile, isDeclared := declared.Configs[current.Key]
	isFromFile := digest(value) == lastApplied || isDeclared && canonicalValue(inFile) == value
	if isFromFile {
		return false
	}
	switch current.Source {
	case kmsg.ConfigSourceDynamicTopicConfig.String(), kmsg.ConfigSourceDynamicBrokerConfig.String(),
		kmsg.ConfigSourceDynamicDefaultBrokerConfig.String():
		return true
	}
	// The topic has the brokers' static default. If a file had given it a value, an operator has removed that.
	return lastApplied != ""
}
