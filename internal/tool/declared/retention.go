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

// A broker applies an edited file at its next start, which may be an unattended restart long after the edit. The edit may
// lack a unit, and an operator may have extended a retention in the meantime, for example during an incident. So a starting broker
// shortens only the retention of an empty topic, and only if it came from a file. `jocko apply` shortens any, after a confirmation.

// withholdRetentionChanges returns the edits that a starting broker may make. Each element of edits has only the configs that
// the plan would set, and declared holds the topics as they are in the file.
//
// If an edit could delete a topic's records, or shortens a retention that was set by hand, the result lacks all retention configs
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
	losesRecords := p.broker.TopicsWithRecords(ctx, slices.Sorted(maps.Keys(p.predictDeletions(ctx, edits))))
	var remaining []Topic
	for _, t := range edits {
		setByHand := p.listSetByHand(byName[t.Name], current[t.Name])
		switch {
		case len(setByHand) > 0 && client.MayDeleteRecords(current[t.Name], t.Configs):
			t = p.withholdRetention(t, fmt.Sprintf("the current %s did not come from the file", strings.Join(setByHand, ", ")))
		case losesRecords[t.Name]:
			t = p.withholdRetention(t, "the topic is not known to be empty")
		}
		if len(t.Configs) > 0 {
			remaining = append(remaining, t)
		}
	}
	return remaining, nil
}

// withholdRetention returns an edit without its retention configs, and describes those in Plan.Withheld.
func (p *Plan) withholdRetention(edit Topic, reason string) Topic {
	withheld := maps.Clone(edit.Configs)
	maps.DeleteFunc(withheld, func(key, _ string) bool { return !slices.Contains(client.RetentionConfigs, key) })
	p.Withheld = append(p.Withheld, fmt.Sprintf(
		"topic %s: the file's %s would delete records, and %s; correct the file or, to delete the records, run `jocko apply` with the file",
		edit.Name, strings.Join(joinSettings(withheld), ", "), reason))
	edit.Configs = maps.Clone(edit.Configs)
	maps.DeleteFunc(edit.Configs, func(key, _ string) bool { return slices.Contains(client.RetentionConfigs, key) })
	return edit
}

// predictDeletions returns a warning for each topic that would keep fewer records after its edit.
func (p *Plan) predictDeletions(ctx context.Context, edits []Topic) map[string]string {
	changes := make(map[string][]client.ConfigChange)
	for _, t := range edits {
		changes[t.Name] = client.ConfigChanges(t.Configs, nil)
	}
	return client.PredictDeletions(ctx, p.adm, changes)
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
	lastApplied := p.broker.LastAppliedDigest(declared.setting(current.Key).key())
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
