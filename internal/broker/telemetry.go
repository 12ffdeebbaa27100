package broker

import (
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/regex"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// The compression types offered to clients, which are those that an OTLP receiver accepts.
const (
	telemetryPlain = 0
	telemetryGzip  = 1
)

// maxTelemetryClients bounds the number of tracked clients, as in Kafka. An evicted client requests its subscription
// again.
const maxTelemetryClients = 16_384

// telemetry tracks the clients that push metrics, to enforce their push intervals.
type telemetry struct {
	forward func(sender *tenant.Account, gzipped bool, metrics []byte) error

	mu      sync.Mutex
	clients map[protocol.UUID]*telemetryClient
}

// telemetryClient is one client instance.
type telemetryClient struct {
	account        *tenant.Account
	subscription   int32
	interval       time.Duration
	lastSubscribed time.Time // last GetTelemetrySubscriptions
	lastPushed     time.Time
	terminating    bool
}

// software is the name and version that a client sent in ApiVersions. It is stored in the connection's State.
type software struct{ name, version string }

// subscription specifies the metrics that a client pushes.
type subscription struct {
	id       int32
	interval time.Duration
	metrics  []string
}

// admit checks that a push comes from a known client, matches its subscription, and is due.
func (t *telemetry) admit(m *protocol.PushTelemetryRequest, s subscription, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.clients[m.ClientInstanceId]
	switch {
	case c == nil || m.SubscriptionId != s.id:
		return protocol.ErrUnknownSubscriptionId
	case c.terminating:
		return protocol.ErrInvalidRequest
	case !m.Terminating && now.Sub(c.lastPushed) < c.interval:
		return protocol.ErrThrottlingQuotaExceeded
	}
	c.lastPushed, c.terminating = now, m.Terminating
	return nil
}

// addLocked adds a client, evicting others if the table is full.
func (t *telemetry) addLocked(id protocol.UUID, account *tenant.Account, now time.Time) *telemetryClient {
	if len(t.clients) >= maxTelemetryClients {
		t.evictLocked(now)
	}
	c := &telemetryClient{account: account}
	t.clients[id] = c
	return c
}

// evictLocked evicts the clients that have been idle for three intervals, and then those of the principals with the
// most. It frees a quarter of the table, so that its cost is spread over many requests.
func (t *telemetry) evictLocked(now time.Time) {
	byAccount := make(map[*tenant.Account][]protocol.UUID)
	for id, c := range t.clients {
		if now.Sub(c.lastSubscribed) > 3*c.interval && now.Sub(c.lastPushed) > 3*c.interval {
			delete(t.clients, id)
		} else {
			byAccount[c.account] = append(byAccount[c.account], id)
		}
	}
	mostFirst := func(a, b []protocol.UUID) int { return len(b) - len(a) }
	for _, id := range slices.Concat(slices.SortedFunc(maps.Values(byAccount), mostFirst)...) {
		if len(t.clients) <= maxTelemetryClients*3/4 {
			return
		}
		delete(t.clients, id)
	}
}

// subscriptionOf merges the client-metrics configs that match a client. The subscription ID changes whenever the
// result does.
func (b *Broker) subscriptionOf(rq *Request, id protocol.UUID) subscription {
	s := subscription{interval: config.ClientIntervalMs.In(nil), metrics: []string{}}
	matched := false
	for r, own := range rq.Image.Configs() {
		if r.Type != metadata.ClientMetricsResource ||
			!matches(config.ClientMatch.In(config.Map(own)), rq, id) {
			continue
		}
		if interval := config.ClientIntervalMs.In(config.Map(own)); !matched ||
			interval < s.interval {
			s.interval = interval
		}
		matched = true
		s.metrics = append(s.metrics, config.ClientMetrics.In(config.Map(own))...)
	}
	slices.Sort(s.metrics)
	s.metrics = slices.Compact(s.metrics)
	if slices.Contains(s.metrics, "*") {
		s.metrics = []string{""} // an empty prefix matches all metrics
	}
	s.id = int32(crc32.ChecksumIEEE([]byte(id.String() + s.interval.String() +
		strings.Join(s.metrics, ","))))
	return s
}

// matches reports whether the client matches every pattern of a subscription.
func matches(patterns []string, rq *Request, id protocol.UUID) bool {
	for _, p := range patterns {
		name, pattern, _ := strings.Cut(p, "=")
		re, err := regex.Compile(strings.TrimSpace(pattern))
		if err != nil || !re.Matches(clientAttribute(strings.TrimSpace(name), rq, id)) {
			return false
		}
	}
	return true
}

func clientAttribute(name string, rq *Request, id protocol.UUID) string {
	sw := rq.connection().software
	host, port, _ := net.SplitHostPort(rq.Conn.RemoteAddr().String())
	switch name {
	case "client_instance_id":
		return id.String()
	case "client_id":
		return rq.ClientID()
	case "client_software_name":
		return sw.name
	case "client_software_version":
		return sw.version
	case "client_source_address":
		return host
	case "client_source_port":
		return port
	}
	return ""
}
