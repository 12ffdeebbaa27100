package group

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

const regexTimer = "consumer regex"

// maxMatches limits the topics that the distinct regexes of a group resolve to, in total. Members usually share one regex.
const maxMatches = 250_000

var errTooManyMatches = fmt.Errorf("the regexes of a group match more than %d topics in total", maxMatches)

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
	topics []string // sorted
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
	exprs := make([]resolvingExpr, 0, len(g.regexes))
	for expr := range g.regexes {
		exprs = append(exprs, resolvingExpr{expr: expr})
	}
	account := m.sh.Tenant()
	m.options.resolutions.Go(func() {
		pass, err := account.Enter(m.ctx, tenant.Patterns)
		if err != nil {
			return // the state machine was unloaded
		}
		defer pass.Leave()
		r.version = m.options.topicsVersion.Load()
		fits := r.match(m.ctx, exprs, listDescribableTopics(m.options.Store.Image().Visible(), canDescribe))
		m.sh.Submit(func() ([]coordinator.Record, error) {
			if m.ctx.Err() != nil {
				return nil, nil
			}
			if !fits {
				_ = account.Reject(tenant.PatternSize, errTooManyMatches) // no request waits for the resolution
				m.postponeResolution(group)
				return nil, nil
			}
			delete(m.resolving, group)
			return m.applyResolution(r)
		})
	})
}

// postponeResolution keeps the heartbeats of a group from repeating a rejected resolution at once.
func (m *StateMachine) postponeResolution(group string) {
	key := coordinator.TimerKey{Kind: regexTimer, ID: group}
	m.sh.After(key, minRegexRefreshMs*time.Millisecond, func() ([]coordinator.Record, error) {
		delete(m.resolving, group)
		return nil, nil
	})
}

// listDescribableTopics returns sorted names.
func listDescribableTopics(img *metadata.Image, canDescribe func(*metadata.Image, string) bool) (names []string) {
	for t := range img.Topics() {
		if canDescribe == nil || canDescribe(img, t.Name) {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return names
}

// match finds the topics of each regex. It stops and returns false if ctx ends or the matches exceed maxMatches.
func (r *resolution) match(ctx context.Context, exprs []resolvingExpr, topics []string) bool {
	slices.SortFunc(exprs, func(a, b resolvingExpr) int { return strings.Compare(a.expr, b.expr) })
	matches := 0
	for _, e := range exprs {
		if ctx.Err() != nil {
			return false
		}
		pattern, err := compileRegex(e.expr, nil)
		if err != nil { // another version may have accepted it
			continue
		}
		matcher := pattern.NewMatcher(ctx.Done())
		for _, name := range topics {
			if matcher.Matches(name) {
				e.topics = append(e.topics, name)
			}
		}
		matches += len(e.topics)
		if matches > maxMatches {
			return false
		}
		r.exprs = append(r.exprs, e)
	}
	return true
}
