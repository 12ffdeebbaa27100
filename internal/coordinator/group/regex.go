package group

import (
	"context"
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/regex"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// maxRegexBytes limits the length of a regex, because matching time grows with it. Kafka has no limit.
const maxRegexBytes = 32 << 10

// minRegexRefreshMs is the minimum interval between two resolutions of a group's regexes.
const minRegexRefreshMs = 10_000

// resolvedRegex holds the topics that a regex matches.
type resolvedRegex struct {
	topics  []string // sorted
	version int64    // Options.topicsVersion at the time of resolution
	at      int64    // resolution time in ms
}

// compileRegex compiles an RE2 expression that must match entire topic names. One that is too large is reported as an
// abuse by sender.
func compileRegex(expr string, sender *tenant.Account) (*regex.Pattern, error) {
	if len(expr) > maxRegexBytes {
		return nil, invalidRegex(expr[:64]+"...", fmt.Sprintf("it is longer than %d bytes",
			maxRegexBytes))
	}
	pattern, err := regex.Compile(expr)
	if err != nil {
		reason := err.Error()
		var e *syntax.Error
		if errors.As(err, &e) {
			reason = string(e.Code)
		}
		if regex.IsTooLarge(err) {
			return nil, sender.Reject(tenant.PatternSize, invalidRegex(expr, reason))
		}
		return nil, invalidRegex(expr, reason)
	}
	return pattern, nil
}

// checkRegex returns the error for a heartbeat's regex, if it has one. It must not run on a shard's goroutine.
func checkRegex(ctx context.Context, expr *string) error {
	if expr == nil || *expr == "" {
		return nil
	}
	sender := tenant.FromContext(ctx)
	pass, err := sender.Enter(ctx, tenant.Patterns)
	if err != nil {
		return err
	}
	defer pass.Leave()
	_, err = compileRegex(*expr, sender)
	return err
}

func invalidRegex(expr, reason string) error {
	return protocol.Reject(protocol.ErrInvalidRegularExpression,
		fmt.Sprintf("SubscribedTopicRegex `%s` is not a valid regular expression: %s.", expr, reason))
}

// regexUpdate describes a heartbeat's effect on its group's regexes.
type regexUpdate struct {
	changed  bool                      // the member's regex changed or was cleared
	resolved bool                      // and the resulting topics are already known
	added    string                    // regex that is new to the group, or ""
	removed  map[string]*resolvedRegex // regex that lost its last subscriber
}

// updateRegex handles a change of the member's regex. A regex that is new to the group is resolved asynchronously,
// and the member gets its topics afterwards.
func (h *heartbeat) updateRegex() error {
	oldExpr, newExpr := h.member.regex, h.updated.regex
	if h.replaced == "" && h.g.members[h.member.id] == nil {
		oldExpr = ""
	}
	if oldExpr == newExpr {
		return nil
	}
	h.regexes.changed = true
	if oldExpr != "" && h.g.regexes[oldExpr] == 1 {
		h.records = append(h.records, regexTombstone(h.g.groupID, oldExpr))
		h.regexes.removed = map[string]*resolvedRegex{oldExpr: nil}
	}
	switch {
	case newExpr == "":
		h.regexes.resolved = oldExpr != ""
	case h.g.regexes[newExpr] > 0:
		h.regexes.resolved = h.g.resolved[newExpr] != nil
	default:
		if h.regexErr != nil {
			return h.regexErr
		}
		h.regexes.added = newExpr
	}
	return nil
}

// resolveRegexes starts resolving the group's regexes if one is unresolved, topics were created, or the refresh
// interval has passed.
func (m *StateMachine) resolveRegexes(h *heartbeat) {
	g := h.g
	// Classic requests carry no CanDescribe, so resolution waits for a heartbeat from a consumer-protocol member.
	if h.regexes.added == "" && len(g.regexes) == 0 || m.resolving[g.groupID] || h.classic != nil {
		return
	}
	last, version := g.lastResolved()
	waitedMs := timing.WaitedMs(m.sh.Now().UnixMilli(), last)
	if last > 0 && waitedMs <= minRegexRefreshMs {
		return
	}
	unresolved := h.regexes.added != ""
	for expr := range g.regexes {
		_, removed := h.regexes.removed[expr]
		unresolved = unresolved || g.resolved[expr] == nil && !removed
	}
	refresh := config.GroupConsumerRegexRefreshIntervalMs.In(m.options.Config()).Milliseconds()
	if unresolved || version < m.options.topicsVersion.Load() || waitedMs > refresh {
		m.resolving[g.groupID] = true
		m.sh.After(coordinator.TimerKey{Kind: regexTimer, ID: g.groupID},
			0, func() ([]coordinator.Record, error) {
				m.beginResolution(h.req.GroupId, h.canDescribe)
				return nil, nil
			})
	}
}

// lastResolved returns the time in ms (0 if never) and the topics version of the group's last resolution.
func (g *consumerGroup) lastResolved() (at, version int64) {
	for _, r := range g.resolved { // they are resolved together
		if r.at > at {
			at, version = r.at, r.version
		}
	}
	return at, version
}

// applyResolution returns the records for a completed resolution, bumping the group epoch if the matched topics
// changed.
func (m *StateMachine) applyResolution(r *resolution) ([]coordinator.Record, error) {
	g, ok := m.groups[r.group].(*consumerGroup)
	if !ok {
		return nil, nil
	}
	var records []coordinator.Record
	next := make(map[string]*resolvedRegex)
	bump := false
	for _, e := range r.exprs {
		if g.regexes[e.expr] == 0 {
			continue
		}
		res := &resolvedRegex{topics: e.topics, version: r.version, at: r.at}
		old := g.resolved[e.expr]
		bump = bump || old == nil && len(res.topics) > 0 || old != nil &&
			!slices.Equal(old.topics, res.topics)
		next[e.expr] = res
		records = append(records, regexRecord(g.groupID, e.expr, res))
	}
	hash := m.topicHashes.hash(g.topicsWith(nil, nil, next), m.options.Store.Image().Visible())
	if bump || hash != g.metadataHash {
		records = append(records, consumerGroupRecord(g.groupID, g.epoch+1, hash))
	}
	return records, nil
}
