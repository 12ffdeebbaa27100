// Package fault holds the rules with which a test makes client requests fail. Only a local cluster has them: no config
// enables them.
package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Unlimited is the Count of a rule that applies until it is removed.
const Unlimited = -1

// AnyBroker makes a rule match the requests to all brokers.
const AnyBroker metadata.BrokerID = -1

// Spec describes a rule. jockotest.FaultRule documents the fields.
type Spec struct {
	API          string
	Topic        string
	Partition    *int32
	ClientID     string
	Count        int
	Error        string
	Delay        time.Duration
	DropResponse bool
}

var apis = map[string]protocol.Key{
	"Produce": protocol.Produce, "Fetch": protocol.Fetch, "OffsetCommit": protocol.OffsetCommit, "EndTxn": protocol.EndTxn,
}

func (s *Spec) check() error {
	api, isKnown := apis[s.API]
	effects := slices.DeleteFunc([]bool{s.Error != "", s.Delay != 0, s.DropResponse}, func(isSet bool) bool { return !isSet })
	switch {
	case !isKnown:
		return fmt.Errorf("api %q: want Produce, Fetch, OffsetCommit or EndTxn", s.API)
	case len(effects) != 1:
		return errors.New("want exactly one effect: an error, a delay or a dropped response")
	case s.Delay < 0:
		return fmt.Errorf("delay %v is negative", s.Delay)
	case s.Count < Unlimited:
		return fmt.Errorf("count %d: want at least 1, or -1 for no limit", s.Count)
	case s.Partition != nil && *s.Partition < 0:
		return fmt.Errorf("partition %d is negative; omit it to match all", *s.Partition)
	case api == protocol.EndTxn && (s.Topic != "" || s.Partition != nil):
		return errors.New("an EndTxn request has no topic or partition; match its client ID instead")
	case s.Topic != "":
		return metadata.CheckTopicName(s.Topic)
	}
	return nil
}

// Rules are the rules of a cluster. The zero value has none. It is safe for concurrent use.
type Rules struct {
	mu  sync.Mutex // also guards the state of each rule
	all []*Rule    // oldest first
}

// A Rule affects a number of matching requests.
type Rule struct {
	ID   int // from 1
	Spec Spec

	rules   *Rules
	broker  metadata.BrokerID
	err     error
	removed chan struct{}

	isRemoved bool
	remaining int // requests that may still match
	hits      int
	nextHit   chan struct{} // closed and replaced at each hit
}

// Add adds a rule for the requests to a broker, or to AnyBroker. It fails if s is invalid.
func (rs *Rules) Add(s Spec, broker metadata.BrokerID) (*Rule, error) {
	if err := s.check(); err != nil {
		return nil, fmt.Errorf("invalid fault rule: %w", err)
	}
	r := &Rule{
		Spec: s, rules: rs, broker: broker, remaining: cmp.Or(s.Count, 1),
		removed: make(chan struct{}), nextHit: make(chan struct{}),
	}
	if s.Count == Unlimited {
		r.remaining = math.MaxInt
	}
	if s.Error != "" {
		code, isKnown := protocol.LookupError(s.Error)
		if !isKnown {
			return nil, fmt.Errorf("invalid fault rule: Kafka's protocol has no error %q. The valid names are %s",
				s.Error, strings.Join(protocol.ListErrorNames(), ", "))
		}
		r.err = protocol.Reject(code, code.Name()+" was injected by a fault rule")
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.all = append(rs.all, r)
	r.ID = len(rs.all)
	return r, nil
}

// Lookup returns a rule, even if it has ended, or nil if there never was one with that ID.
func (rs *Rules) Lookup(id int) *Rule {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if id < 1 || id > len(rs.all) {
		return nil
	}
	return rs.all[id-1]
}

// RemoveAll ends all rules, like Rule.Remove.
func (rs *Rules) RemoveAll() {
	rs.mu.Lock()
	all := rs.all
	rs.mu.Unlock()
	for _, r := range all {
		r.Remove()
	}
}

// Target is one partition of a request. That of an EndTxn request has no Topic.
type Target struct {
	Broker    metadata.BrokerID
	API       protocol.Key
	ClientID  string
	Topic     string
	Partition int32
}

// Matched lists the rules that one request has matched.
type Matched []*Rule

// Match adds the oldest rule that applies to t to m, and returns the rule's error if it has one. A request counts once
// against a rule, however often it matches.
func (rs *Rules) Match(t Target, m *Matched) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	for _, r := range rs.all {
		switch {
		case r.isRemoved || !r.selects(t):
		case slices.Contains(*m, r):
			return r.err
		case r.remaining > 0:
			r.remaining--
			*m = append(*m, r)
			return r.err
		}
	}
	return nil
}

func (r *Rule) selects(t Target) bool {
	s := &r.Spec
	return apis[s.API] == t.API &&
		(r.broker == AnyBroker || r.broker == t.Broker) &&
		(s.ClientID == "" || s.ClientID == t.ClientID) &&
		(s.Topic == "" || s.Topic == t.Topic) &&
		(s.Partition == nil || *s.Partition == t.Partition)
}

// Finish counts the hits of a request whose work is done, and waits for its delays, unless ctx ends or stopping is closed.
// It reports whether to drop the response.
func (m Matched) Finish(ctx context.Context, stopping <-chan struct{}) (drop bool) {
	for _, r := range m {
		isHit := r.countHit()
		drop = drop || isHit && r.Spec.DropResponse
	}
	began := time.Now()
	for _, r := range m {
		select {
		case <-time.After(r.Spec.Delay - time.Since(began)):
		case <-r.removed:
		case <-stopping:
		case <-ctx.Done():
		}
	}
	return drop
}

// countHit returns false if the rule was removed before it had any effect, as while a fetch was waiting.
func (r *Rule) countHit() bool {
	r.rules.mu.Lock()
	defer r.rules.mu.Unlock()
	if r.isRemoved && r.err == nil {
		return false
	}
	r.hits++
	close(r.nextHit)
	r.nextHit = make(chan struct{})
	return true
}

// Hits returns the number of requests that the rule has affected.
func (r *Rule) Hits() int {
	r.rules.mu.Lock()
	defer r.rules.mu.Unlock()
	return r.hits
}

// AwaitHits waits for at least n hits. It fails if n is not between 1 and the rule's count, or when ctx ends.
func (r *Rule) AwaitHits(ctx context.Context, n int) error {
	if count := cmp.Or(r.Spec.Count, 1); n < 1 || count != Unlimited && n > count {
		return fmt.Errorf("cannot wait for %d hits of a fault rule whose count is %d", n, count)
	}
	for {
		r.rules.mu.Lock()
		hits, next := r.hits, r.nextHit
		r.rules.mu.Unlock()
		if hits >= n {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return fmt.Errorf("%w: the %s fault rule has %d of %d hits", context.Cause(ctx), r.Spec.API, hits, n)
		}
	}
}

// Remove ends the rule and releases the responses that it delays. It may be called more than once.
func (r *Rule) Remove() {
	r.rules.mu.Lock()
	defer r.rules.mu.Unlock()
	if !r.isRemoved {
		r.isRemoved = true
		close(r.removed)
	}
}
