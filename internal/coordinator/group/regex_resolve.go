package group

import (
	"context"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/tenant"
)

const regexTimer = "consumer regex"

// resolution is a match of a group's regexes against all topics. It runs on its own goroutine, because a client
// chooses its cost.
type resolution struct {
	group   string
	exprs   []resolvingExpr
	version int64
	at      int64 // ms
}

type resolvingExpr struct {
	expr   string
	topics []string
}

// beginResolution starts resolving the group's regexes. As in Kafka, the regexes of the whole group match only the
// topics that one member may describe; canDescribe is its Client.CanDescribe.
func (m *StateMachine) beginResolution(group string, canDescribe func(*metadata.Image, string) bool) {
	g, ok := m.groups[group].(*consumerGroup)
	if !ok {
		delete(m.resolving, group)
		return
	}
	r := &resolution{group: group, at: m.sh.Now().UnixMilli()}
	exprs, account := slices.Sorted(maps.Keys(g.regexes)), m.sh.Tenant()
	m.options.resolutions.Go(func() {
		pass, err := account.Enter(m.ctx, tenant.Patterns)
		if err != nil {
			return // the state machine was unloaded
		}
		defer pass.Leave()
		r.version = m.options.topicsVersion.Load()
		r.match(m.ctx, exprs, listDescribableTopics(m.options.Store.Image(), canDescribe))
		m.sh.SubmitFor(account, func() ([]coordinator.Record, error) {
			if m.ctx.Err() != nil {
				return nil, nil
			}
			delete(m.resolving, group)
			return m.applyResolution(r)
		})
	})
}

func listDescribableTopics(img *metadata.Image, canDescribe func(*metadata.Image, string) bool) (names []string) {
	for t := range img.Topics() {
		if canDescribe == nil || canDescribe(img, t.Name) {
			names = append(names, t.Name)
		}
	}
	return names
}

// match finds the topics of each regex. The result is incomplete if ctx ends.
func (r *resolution) match(ctx context.Context, exprs, topics []string) {
	for _, expr := range exprs {
		if ctx.Err() != nil {
			return
		}
		pattern, err := compileRegex(expr, nil)
		if err != nil { // another version may have accepted it
			continue
		}
		e, matcher := resolvingExpr{expr: expr}, pattern.NewMatcher(ctx.Done())
		for _, name := range topics {
			if matcher.Matches(name) {
				e.topics = append(e.topics, name)
			}
		}
		r.exprs = append(r.exprs, e)
	}
}
