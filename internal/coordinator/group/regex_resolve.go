package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
)

const regexTimer = "consumer regex"

// resolutionStep limits the work of one resolution step on the shard's goroutine to about a millisecond. It is
// measured in regex bytes matched, to which matching time is proportional.
const resolutionStep = 64 << 10

// resolution is an in-progress match of a group's regexes against all topics. It runs in steps so that the shard can
// serve other operations in between.
type resolution struct {
	group   string
	exprs   []resolvingExpr
	names   []string // topics not yet matched
	version int64
	at      int64 // ms

	image       *metadata.Image
	canDescribe func(*metadata.Image, string) bool // nil allows every topic
}

type resolvingExpr struct {
	expr    string
	pattern *config.Pattern
	topics  []string
}

// beginResolution compiles the group's regexes and runs the first step. As in Kafka, the regexes of the whole group
// match only the topics that one member may describe; canDescribe is its Client.CanDescribe.
func (m *StateMachine) beginResolution(group string, canDescribe func(*metadata.Image, string) bool) ([]coordinator.Record, error) {
	g, ok := m.groups[group].(*consumerGroup)
	if !ok {
		delete(m.resolving, group)
		return nil, nil
	}
	r := &resolution{
		group: group, version: m.options.topicsVersion.Load(),
		at: m.sh.Now().UnixMilli(), image: m.options.Store.Image(), canDescribe: canDescribe,
	}
	for t := range r.image.Topics() {
		r.names = append(r.names, t.Name)
	}
	for _, expr := range slices.Sorted(maps.Keys(g.regexes)) {
		pattern, err := compileRegex(expr)
		if err == nil { // another version's regex library may have accepted it
			r.exprs = append(r.exprs, resolvingExpr{expr: expr, pattern: pattern})
		}
	}
	return m.continueResolution(r)
}

// continueResolution runs one step.
func (m *StateMachine) continueResolution(r *resolution) ([]coordinator.Record, error) {
	for cost := 0; len(r.names) > 0 && cost < resolutionStep; r.names = r.names[1:] {
		for i := range r.exprs {
			e := &r.exprs[i]
			if e.pattern.Matches(r.names[0]) && (r.canDescribe == nil || r.canDescribe(r.image, r.names[0])) {
				e.topics = append(e.topics, r.names[0])
			}
			cost += 64 + len(e.expr)
		}
	}
	if len(r.names) > 0 {
		m.sh.After(coordinator.TimerKey{Kind: regexTimer, ID: r.group},
			0, func() ([]coordinator.Record, error) {
				return m.continueResolution(r)
			})
		return nil, nil
	}
	delete(m.resolving, r.group)
	return m.applyResolution(r)
}
