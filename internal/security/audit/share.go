package audit

import (
	"log/slog"
	"maps"
	"net/netip"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/throttle"
)

// This file limits how much of the log one client can fill (decision 0062).

const (
	// historyShares is the number of shares into which the history is divided. A principal has one for its changes and one
	// for its other events. All unauthenticated clients together have one.
	historyShares = 64
	// minShareBytes keeps a log with a very short history useful.
	minShareBytes = 256 << 10
	// addressShares is the number of parts into which the share of the unauthenticated clients is divided. An address
	// has one.
	addressShares = 8
	// refillTime is how long a share takes to be restored from empty.
	refillTime = 24 * time.Hour

	// summaryInterval is the period over which the events beyond a share are counted.
	summaryInterval = time.Minute
	// maxAddressSummaries limits the addresses that have their own summary of a message. Addresses are cheap to obtain.
	maxAddressSummaries = 4
	// maxExampleBytes limits the encoded size of the field "first" of a summary.
	maxExampleBytes = 256
)

// A source is the client that caused an event. Events of the zero source are the broker's own, and have no limit.
type source struct {
	principal string
	address   string // an IPv4 address or IPv6 /64; set only without a principal
	changes   bool   // a flood of denials must not hide the changes of the same principal
}

// formatNetwork returns the value of source.address for a host.
func formatNetwork(host string) string {
	addr, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	network := admission.NetworkOf(addr)
	if network.IsSingleIP() {
		return network.Addr().String()
	}
	return network.String()
}

// newBucket returns a full token bucket of bytes, for use with a burst of refillTime.
func newBucket(capacity float64) *throttle.Rate {
	bucket := new(throttle.Rate)
	bucket.Reset(capacity / refillTime.Seconds())
	return bucket
}

// shares holds what each source may still write.
type shares struct {
	bytes           float64                   // the size of a share
	bySource        map[source]*throttle.Rate // without the full ones, after prune
	unauthenticated *throttle.Rate
}

func newShares(bytes float64) shares {
	return shares{bytes: bytes, bySource: make(map[source]*throttle.Rate), unauthenticated: newBucket(bytes)}
}

// charge takes a line from its source's share, and reports whether it fits.
func (s *shares) charge(from source, size int) bool {
	capacity, common := s.bytes, new(throttle.Rate)
	switch {
	case from.address != "":
		capacity /= addressShares
		common = s.unauthenticated
	case from.principal == "":
		return true
	}
	own := s.bySource[from]
	if own == nil {
		own = newBucket(capacity)
	}
	if !own.Fits(size, refillTime) || !common.Fits(size, refillTime) {
		return false
	}
	own.Reserve(size, refillTime)
	common.Reserve(size, refillTime)
	s.bySource[from] = own
	return true
}

// prune forgets the sources whose share is full.
func (s *shares) prune() {
	maps.DeleteFunc(s.bySource, func(_ source, bucket *throttle.Rate) bool { return bucket.Credit() > refillTime })
}

// lineOverhead is the size of a JSON line without its message and fields.
const lineOverhead = len(`{"time":"2006-01-02T15:04:05.999999999-07:00","level":"ERROR","msg":""}` + "\n")

// lineSize returns an upper bound of the size of a record as JSON or text.
func lineSize(r slog.Record) int {
	size := lineOverhead + len(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		size += len(`,"":""`) + len(a.Key)
		text := a.Value.String()
		for i := range len(text) {
			size += escapedSize(text[i])
		}
		return true
	})
	return size
}

// escapedSize returns an upper bound of the size of one byte in a quoted string.
func escapedSize(c byte) int {
	switch {
	case c < ' ' || c > '~':
		return len(`\u0000`)
	case c == '"' || c == '\\':
		return 2
	}
	return 1
}

// summaries counts the events that have no line of their own.
type summaries struct {
	since  time.Time // of the first event
	byKind map[kind]*repeats
	order  []*repeats // the values of byKind, oldest first
	// principals and addresses count the entries of byKind, by message.
	principals, addresses map[string]int
}

// A kind is the events with one message from one source.
type kind struct {
	message string
	from    source
}

// add counts n events like r. If too many sources have a summary of the message, they go to one without a source.
func (s *summaries) add(r slog.Record, from source, n int, now time.Time) {
	if s.byKind == nil {
		*s = summaries{
			since: now, byKind: make(map[kind]*repeats), principals: make(map[string]int), addresses: make(map[string]int),
		}
	}
	sources, limit := s.principals, maxDistinct
	if from.address != "" {
		sources, limit = s.addresses, maxAddressSummaries
	}
	k := kind{r.Message, from}
	if s.byKind[k] == nil && sources[r.Message] >= limit {
		k.from = source{}
	}
	if s.byKind[k] == nil {
		s.byKind[k] = &repeats{record: newSummary(r, k.from)}
		s.order = append(s.order, s.byKind[k])
		sources[r.Message]++
	}
	s.byKind[k].count += n
}

// newSummary returns the line that stands for r and later events of its kind, without their count.
func newSummary(r slog.Record, from source) slog.Record {
	summary := slog.NewRecord(r.Time, r.Level, r.Message, 0)
	if from.principal != "" {
		summary.AddAttrs(slog.String("principal", from.principal))
	}
	if from.address != "" {
		summary.AddAttrs(slog.String("address", from.address))
	}
	summary.AddAttrs(slog.Bool("details_omitted", true), slog.String("first", formatExample(r)))
	return summary
}

// formatExample returns the beginning of a record's fields. With it, a flood of one message does not hide what a single
// event of another was about. The client ID is left out, because the client could fill the space with it.
func formatExample(r slog.Record) string {
	var fields []string
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "principal" && a.Key != "client" {
			fields = append(fields, a.Key+"="+truncate(a.Value.String()))
		}
		return true
	})
	text, size := strings.Join(fields, " "), 0
	for i := range len(text) {
		size += escapedSize(text[i])
		if size > maxExampleBytes {
			return truncateAt(text, i)
		}
	}
	return text
}

// truncate limits a value to maxValueBytes.
func truncate(text string) string {
	if len(text) <= maxValueBytes {
		return text
	}
	return truncateAt(text, maxValueBytes)
}

// truncateAt replaces text from the character that contains byte i with an ellipsis.
func truncateAt(text string, i int) string {
	for i > 0 && !utf8.RuneStart(text[i]) {
		i--
	}
	return text[:i] + "..."
}
