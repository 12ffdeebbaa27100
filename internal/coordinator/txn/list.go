package txn

import (
	"context"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/regex"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Description is a transactional ID as reported by DescribeTransactions.
type Description struct {
	Producer   Producer
	State      State
	TimeoutMs  int32
	StartMs    int64 // of the last transaction, -1 for none
	Partitions []Partition
}

// Describe returns the state of a transactional ID. It fails with TRANSACTIONAL_ID_NOT_FOUND or an error from
// coordinator.Do.
func (c *Coordinator) Describe(ctx context.Context, transactionalID string) (Description, error) {
	return run(ctx, c, transactionalID, func(m *StateMachine, _ record.ProducerID) (step[Description],
		error,
	) {
		t := m.byID[transactionalID]
		if t == nil {
			return step[Description]{}, protocol.ErrTransactionalIdNotFound
		}
		return step[Description]{value: Description{
			t.producer, t.state, t.timeoutMs, t.startMs,
			t.sortedPartitions(),
		}}, nil
	})
}

// Filter selects the transactional IDs that List returns. Empty fields match everything.
type Filter struct {
	ProducerIDs []int64
	States      []string
	DurationMs  int64  // last transaction started longer ago than this; negative matches all
	Pattern     string // RE2, matched against the entire ID
	// Authorized reports whether the client may see an ID. nil allows all.
	Authorized func(transactionalID string) bool
}

// Listing is a transactional ID as reported by ListTransactions.
type Listing struct {
	TransactionalID string
	Producer        record.ProducerID
	State           State
}

// List returns the sorted transactional IDs on this broker that match f, and the unknown states in f. It fails with
// COORDINATOR_LOAD_IN_PROGRESS while any shard is loading, with INVALID_REGULAR_EXPRESSION, or with REQUEST_TIMED_OUT.
//
// The shards do only constant work per ID. The ACLs and then the pattern are applied on the caller's goroutine.
func (c *Coordinator) List(ctx context.Context,
	f Filter,
) (ids []Listing, unknownStates []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var matcher *regex.Matcher
	account := tenant.FromContext(ctx)
	if f.Pattern != "" {
		pass, err := account.Enter(ctx, tenant.Patterns)
		if err != nil {
			return nil, nil, err
		}
		defer pass.Leave()
		pattern, err := regex.Compile(f.Pattern)
		if err != nil {
			return nil, nil, rejectPattern(account, err)
		}
		matcher = pattern.NewMatcher(ctx.Done())
	}
	if err := c.Started(); err != nil {
		return nil, nil, err
	}
	match, unknownStates := f.compile()
	for _, sh := range c.Shards() {
		found, err := coordinator.Read(ctx, sh, func() []Listing {
			return sh.StateMachine().(*StateMachine).list(match)
		})
		if err != nil {
			return nil, nil, err
		}
		for _, l := range found {
			if id := l.TransactionalID; (f.Authorized == nil || f.Authorized(id)) && (matcher == nil || matcher.Matches(id)) {
				ids = append(ids, l)
			}
		}
	}
	if matcher != nil && matcher.Err() != nil {
		return nil, nil, rejectPattern(account, matcher.Err())
	}
	if ctx.Err() != nil { // the matcher may have given up
		return nil, nil, protocol.ErrRequestTimedOut
	}
	slices.SortFunc(ids, func(a, b Listing) int {
		return strings.Compare(a.TransactionalID, b.TransactionalID)
	})
	return ids, unknownStates, nil
}

// rejectPattern returns the client's error for a pattern that failed with err, and reports one that is too large.
func rejectPattern(sender *tenant.Account, err error) error {
	rejection := protocol.Reject(protocol.ErrInvalidRegularExpression, "Transaction pattern: "+err.Error())
	if regex.IsTooLarge(err) {
		return sender.Reject(tenant.PatternSize, rejection)
	}
	return rejection
}

func (m *StateMachine) list(match func(t *transaction, nowMs int64) bool) []Listing {
	var out []Listing
	now := m.now().UnixMilli()
	for _, t := range m.byID {
		if match(t, now) {
			out = append(out, Listing{t.id, t.producer.ID, t.state})
		}
	}
	return out
}

// compile returns the predicate for the filter's producers, states and duration, and its unknown states. As in Kafka,
// an ID that never had a transaction matches any duration.
func (f *Filter) compile() (match func(t *transaction, nowMs int64) bool, unknown []string) {
	var states [numStates]bool
	seen := make(map[string]bool)
	for _, name := range f.States {
		if s, ok := stateOf(name); ok {
			states[s] = true
		} else if !seen[name] {
			seen[name] = true
			unknown = append(unknown, name)
		}
	}
	producers := make(map[record.ProducerID]bool)
	for _, id := range f.ProducerIDs {
		producers[record.ProducerID(id)] = true
	}
	return func(t *transaction, nowMs int64) bool {
		switch {
		case len(producers) > 0 && !producers[t.producer.ID]:
		case len(f.States) > 0 && !states[t.state]:
		case f.DurationMs >= 0 && nowMs-t.startMs <= f.DurationMs:
		default:
			return true
		}
		return false
	}, unknown
}
