package tenant

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Limit is something that clients can exceed.
type Limit int8

// The limits.
const (
	RequestMemory     Limit = iota // memory of requests and responses in flight
	RequestSize                    // size or number of entries of one request, or its format
	Connections                    // connection slots
	PatternSize                    // compiled size of a regular expression, or the number of its matches
	MetadataWrites                 // rate of writes to the metadata log
	Sessions                       // memory of fetch and share sessions
	Configs                        // memory of topic and group configs
	Producers                      // memory of the producer state of all partitions
	CoordinatorWrites              // size of a record of a group or a transaction
	NumLimits
)

var limits = [NumLimits]struct{ name, remedy string }{
	RequestMemory:     {"request_memory", "raise request.memory.max.bytes, and queued.max.request.bytes if it is set"},
	RequestSize:       {"request_size", "split the request"},
	Connections:       {"connections", "close unused connections, or raise max.connections and the limit on open files"},
	PatternSize:       {"pattern_size", "simplify the regular expression"},
	MetadataWrites:    {"metadata_writes", "change topics and configs less often, or add the user to super.users"},
	Sessions:          {"sessions", "raise fetch.session.memory.max.bytes"},
	Configs:           {"configs", "delete unused configs, or raise metadata.configs.max.bytes"},
	Producers:         {"producers", "reuse producers, or raise producer.state.max.bytes"},
	CoordinatorWrites: {"coordinator_writes", "raise that topic's max.message.bytes"},
}

// String returns the limit's name in metrics and logs.
func (l Limit) String() string { return limits[l].name }

// Remedy returns what lifts or avoids the limit, as an imperative clause.
func (l Limit) Remedy() string { return limits[l].remedy }

// A Violation is an occasion on which a limit rejected, delayed or evicted something.
type Violation struct {
	Principal string // as Type:name, or "" if it is unknown
	Limit     Limit
	Reason    string
}

// String describes the violation and its remedy in one line.
func (v Violation) String() string {
	return fmt.Sprintf("%s reached the limit %s (%s); %s", cmp.Or(v.Principal, "clients"), v.Limit, v.Reason, v.Limit.Remedy())
}

type violationKey struct {
	principal string
	limit     Limit
}

// An episode is a series of violations with one key that are at most episodeGap apart.
type episode struct {
	first, last time.Time
	reason      string // of the last
}

const (
	// episodeGap exceeds the default request.timeout.ms, so that a client's retries continue an episode.
	episodeGap  = time.Minute
	maxEpisodes = 100
	// maxReasonLength is in characters. A reason can quote the request.
	maxReasonLength = 256
)

// Report records that a limit has acted on a principal, which need not be a tenant and is "" if it is unknown.
func (l *Ledger) Report(principal string, limit Limit, reason error) {
	if l == nil {
		return
	}
	text := strings.TrimSuffix(protocol.Detail(reason), ".")
	v := Violation{principal, limit, fmt.Sprintf("%.*s", maxReasonLength, text)}
	l.reports[limit].Add(1)
	l.extendEpisode(v)
	if l.onReport != nil {
		l.onReport(v)
	}
}

func (l *Ledger) extendEpisode(v Violation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(l.recent, func(_ violationKey, e episode) bool { return now.Sub(e.last) > episodeGap })
	key := violationKey{v.Principal, v.Limit}
	if e, found := l.recent[key]; found || len(l.recent) < maxEpisodes {
		l.recent[key] = episode{first: cmp.Or(e.first, now), last: now, reason: v.Reason}
	}
}

// Count returns how often a limit has been reported.
func (l *Ledger) Count(limit Limit) int64 { return l.reports[limit].Load() }

// ListPersistent returns the latest violation of each principal and limit that has recurred for longer than patience, and
// within the last minute. The result is sorted and has at most 100 entries.
func (l *Ledger) ListPersistent(patience time.Duration) (found []Violation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, e := range l.recent {
		if e.last.Sub(e.first) > patience && time.Since(e.last) <= episodeGap {
			found = append(found, Violation{key.principal, key.limit, e.reason})
		}
	}
	slices.SortFunc(found, func(a, b Violation) int {
		return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Limit, b.Limit))
	})
	return found
}
