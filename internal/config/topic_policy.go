package config

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// TopicPolicy holds the limits on topics, which Kafka implements with Java classes (KIP-108, KIP-133).
var TopicPolicy = Text{declare(Brokers, Key{
	Name: "topic.policy", Type: TypeString, Mode: ClusterWide, Importance: Medium, JockoOnly: true,
	Rule: Rule{"rules separated by semicolons", checkPolicy},
	Doc:  "Limits on the partitions and configs of topics, by name or prefix, such as `*: partitions<=12; acme.*: total.partitions<=100, retention.ms<=604800000`. A request that exceeds one fails with POLICY_VIOLATION. Set it as a cluster-wide default, or to the same value on every node.",
})}

// The properties that a policy can limit, besides topic configs.
const (
	policyPartitions      = "partitions"
	policyTotalPartitions = "total.partitions" // of all topics that match the rule
	policyReplicas        = "replication.factor"
	policyAssignment      = "assignment" // automatic or manual
	policyConfigs         = "configs"    // the names of those that a topic may set
)

// Policy is the parsed value of TopicPolicy. Its methods fail with an error that names the violated limit.
type Policy struct {
	rules []policyRule // the most specific first
}

// policyRule limits the topics that match a pattern.
type policyRule struct {
	pattern string                   // a name, or a prefix followed by *
	limits  map[string][]policyLimit // by property; a value must satisfy all of them
}

func (r *policyRule) matches(topic string) bool {
	prefix, isPrefix := strings.CutSuffix(r.pattern, "*")
	return topic == r.pattern || isPrefix && strings.HasPrefix(topic, prefix)
}

// specificity orders the rules that match one topic: its name, and then its prefixes by length.
func (r *policyRule) specificity() int {
	if strings.HasSuffix(r.pattern, "*") {
		return len(r.pattern)
	}
	return math.MaxInt32
}

// policyLimit is one comparison, such as partitions<=12.
type policyLimit struct {
	text     string   // as written, for errors
	operator string   // <=, >= or =
	values   []string // canonical; several are alternatives of =
}

// TopicPolicyIn returns the effective policy.
func TopicPolicyIn(l Lookup) *Policy {
	p, _ := parsePolicy(TopicPolicy.In(l)) // In returns only valid values
	return p
}

func checkPolicy(_ string, _ any, text string) (shown, reason string) {
	if _, err := parsePolicy(text); err != nil {
		return text, err.Error()
	}
	return "", ""
}

var (
	policyPattern    = regexp.MustCompile(`^(\*|[a-zA-Z0-9._-]+\*?)$`)
	policyComparison = regexp.MustCompile(`^([a-z0-9.]+)\s*(<=|>=|=)\s*([^<=>:]+)$`)
)

// parsePolicy parses rules of the form "PATTERN: LIMIT, LIMIT", separated by semicolons.
func parsePolicy(text string) (*Policy, error) {
	p := &Policy{}
	seen := make(map[string]bool)
	for ruleText := range strings.SplitSeq(text, ";") {
		if strings.TrimSpace(ruleText) == "" {
			continue
		}
		pattern, limits, ok := strings.Cut(ruleText, ":")
		rule := policyRule{pattern: strings.TrimSpace(pattern), limits: make(map[string][]policyLimit)}
		switch {
		case !ok || !policyPattern.MatchString(rule.pattern):
			return nil, errors.New("a rule must start with a topic name, a prefix followed by *, or *, and then a colon")
		case seen[rule.pattern]:
			return nil, fmt.Errorf("there are two rules for %s", rule.pattern)
		}
		seen[rule.pattern] = true
		for limit := range strings.SplitSeq(limits, ",") {
			limit = strings.TrimSpace(limit)
			if err := rule.addLimit(limit); err != nil {
				return nil, fmt.Errorf("limit %q of %s: %w", limit, rule.pattern, err)
			}
		}
		p.rules = append(p.rules, rule)
	}
	slices.SortStableFunc(p.rules, func(a, b policyRule) int { return b.specificity() - a.specificity() })
	return p, nil
}

func (r *policyRule) addLimit(text string) error {
	m := policyComparison.FindStringSubmatch(text)
	if m == nil {
		return errors.New("want NAME<=NUMBER, NAME>=NUMBER or NAME=VALUE|VALUE")
	}
	property := m[1]
	limit := policyLimit{text: text, operator: m[2]}
	k := policyKey(property)
	switch isBound := limit.operator != "="; {
	case k == nil:
		return errors.New("there is no such topic config or property")
	case isBound && (!k.Type.isNumber() || strings.Contains(m[3], "|")):
		return errors.New("<= and >= compare a number with a single bound")
	case property == policyTotalPartitions && limit.operator != "<=":
		return errors.New("only <= applies")
	}
	for value := range strings.SplitSeq(m[3], "|") {
		if k.Type == TypeList {
			value = strings.ReplaceAll(value, "+", ",")
		}
		if err := k.Check(value); err != nil {
			return err
		}
		limit.values = append(limit.values, k.canonicalText(value))
	}
	r.limits[property] = append(r.limits[property], limit)
	return nil
}

// policyKey returns the declaration of a property's values, or nil if a policy cannot limit it.
func policyKey(property string) *Key {
	switch property {
	case policyPartitions, policyTotalPartitions, policyReplicas:
		return &Key{Name: property, Type: TypeInt, Rule: atLeast(0)}
	case policyAssignment:
		return &Key{Name: property, Type: TypeString, Rule: oneOf("automatic", "manual")}
	case policyConfigs:
		names := append(slices.Sorted(maps.Keys(Topics.keys)), "none")
		return &Key{Name: property, Type: TypeString, Rule: oneOf(names...)}
	}
	if k := Topics.Get(property); k != nil && !k.Internal {
		return k
	}
	return nil
}

// canonicalText is like text, but also sorts a list and removes its duplicates.
func (k *Key) canonicalText(value string) string {
	if k.Type == TypeList {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(splitList(value)))), "+")
	}
	return k.text(value)
}

// allows reports whether the canonical value of a property satisfies the limit.
func (l *policyLimit) allows(property, value string) bool {
	switch l.operator {
	case "<=":
		return magnitudeOf(property, value) <= magnitudeOf(property, l.values[0])
	case ">=":
		return magnitudeOf(property, value) >= magnitudeOf(property, l.values[0])
	}
	return slices.Contains(l.values, value)
}

// magnitudeOf returns the number that a bound is compared with. A negative retention is unlimited.
func magnitudeOf(property, value string) float64 {
	n, _ := parseDouble(value)
	if n < 0 && strings.Contains(property, "retention.") {
		return math.Inf(1)
	}
	return n
}

// check returns an error unless a canonical value satisfies the rule's limits on a property.
func (r *policyRule) check(property, value string) error {
	for _, limit := range r.limits[property] {
		if !limit.allows(property, value) {
			return fmt.Errorf("%s=%.256s is not allowed: %s requires %s for %s", property, value, TopicPolicy.Name,
				limit.text, r.pattern)
		}
	}
	return nil
}

// checkProperty applies the most specific rule that matches a topic and limits the property.
func (p *Policy) checkProperty(topic, property, value string) error {
	for i := range p.rules {
		if r := &p.rules[i]; r.matches(topic) && r.limits[property] != nil {
			return r.check(property, value)
		}
	}
	return nil
}

// CheckPartitions checks the partition count that a topic would have, and whether the request may choose the replicas.
func (p *Policy) CheckPartitions(topic string, partitions int, isManual bool) error {
	assignment := "automatic"
	if isManual {
		assignment = "manual"
	}
	if err := p.checkProperty(topic, policyAssignment, assignment); err != nil {
		return err
	}
	return p.checkProperty(topic, policyPartitions, strconv.Itoa(partitions))
}

// CheckReplicationFactor checks the number of replicas of a new topic.
func (p *Policy) CheckReplicationFactor(topic string, replicas int) error {
	return p.checkProperty(topic, policyReplicas, strconv.Itoa(replicas))
}

// CheckTotals checks the total.partitions of every rule that matches a topic. total returns the number of partitions
// that the topics which match a pattern would have. The error omits that number, which may count other tenants' topics.
func (p *Policy) CheckTotals(topic string, total func(pattern string, matches func(topic string) bool) int) error {
	for i := range p.rules {
		r := &p.rules[i]
		if !r.matches(topic) {
			continue
		}
		for _, limit := range r.limits[policyTotalPartitions] {
			if !limit.allows(policyTotalPartitions, strconv.Itoa(total(r.pattern, r.matches))) {
				return fmt.Errorf("too many partitions: %s requires %s for %s", TopicPolicy.Name, limit.text, r.pattern)
			}
		}
	}
	return nil
}

// CheckConfigs checks the effective configs of a topic with the given number of replicas, so defaults count too. before
// holds the earlier overrides of an existing topic, and is nil for a new one. Only changes are checked, so that a topic
// that is older than the policy can still be altered.
func (p *Policy) CheckConfigs(topic string, before *Map, after Map, broker Lookup, replicas int) error {
	if !slices.ContainsFunc(p.rules, func(r policyRule) bool { return r.matches(topic) }) {
		return nil
	}
	for k := range Topics.All() {
		own, isSet := after[k.Name]
		if before != nil {
			if old, wasSet := (*before)[k.Name]; isSet == wasSet && k.canonicalText(own) == k.canonicalText(old) {
				continue
			}
		}
		if isSet {
			if err := p.checkProperty(topic, policyConfigs, k.Name); err != nil {
				return err
			}
		}
		l := Inherited{Overrides: after, Broker: broker}
		property := k.Name
		value := k.canonicalText(k.raw(l))
		switch {
		case k == MinInsyncReplicas.Key:
			value = strconv.Itoa(MinISR(ConfiguredMinISR(l), replicas))
		case k == InternalSegmentBytes.Key && isSet: // it overrides segment.bytes
			property = SegmentBytes.Name
		}
		if err := p.checkProperty(topic, property, value); err != nil {
			return err
		}
	}
	return nil
}
