package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Health is the output of `cluster health --format json`: a health.Report, and summaries of it for scripts.
type Health struct {
	health.Report
	Healthy bool `json:"healthy"` // false if the status is unknown, too
	// Problems has one line for each cause and each symptom.
	Problems []string `json:"problems"`
	// The numbers of partitions in these conditions. Each partition counts once, for its most severe one.
	Offline         int `json:"offline_partitions"`
	UnderReplicated int `json:"under_replicated_partitions"`
	UnderMinISR     int `json:"under_min_isr_partitions"`
	// Balancer is null if the controller does not describe it, and for Apache Kafka. Its lists of moves are empty.
	Balancer *balance.Status `json:"balancer"`
}

// CheckHealth returns the health of the cluster, and needs DESCRIBE on it. A Jocko cluster assesses itself. For Apache
// Kafka, the client does so with what Kafka's APIs reveal.
//
// It fails only if no broker responds or the user lacks a permission. Everything else is in the result.
func CheckHealth(ctx context.Context, adm Client) (*Health, error) {
	report, err := describeHealth(ctx, adm)
	if err != nil {
		return nil, err
	}
	h := &Health{Problems: []string{}}
	if report.Controller != health.None && report.MetadataAgeMs == 0 {
		h.Balancer = describeBalancer(ctx, adm)
	}
	h.Report = *report
	h.Healthy = h.Status == health.Healthy
	h.Offline = h.Count(health.Offline)
	h.UnderMinISR = h.Count(health.UnderMinISR)
	h.UnderReplicated = h.Count(health.UnderReplicated)
	for _, c := range h.Causes {
		if c.Status != health.Healthy {
			h.Problems = append(h.Problems, c.Summary)
		}
		for _, s := range c.Symptoms {
			h.Problems = append(h.Problems, s.String())
		}
	}
	return h, nil
}

// describeHealth returns the report of CheckHealth, and fails like it.
func describeHealth(ctx context.Context, adm Client) (*health.Report, error) {
	report, err := requestReport(ctx, adm)
	if err == nil && report != nil && report.Status == health.Unknown {
		report = cmp.Or(repeatRequest(ctx, adm), report) // a busy broker may have been late only once
	}
	if err != nil || report != nil {
		return report, err
	}
	state, err := surveyState(ctx, adm)
	if err != nil {
		return nil, err
	}
	return health.Assess(state), nil
}

// repeatRequest requests the report again if there is time for that, and otherwise returns nil. It also does after an error.
func repeatRequest(ctx context.Context, adm Client) *health.Report {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < hedgeDelay+time.Second {
		return nil
	}
	report, _ := requestReport(ctx, adm) // the caller has the first report
	return report
}

// balancerTimeout bounds the wait for the balancer's status, which must not delay a report about an outage.
const balancerTimeout = 3 * time.Second

// describeBalancer returns the balancer's status without its moves, or nil if it is unavailable, as it is in Apache Kafka.
func describeBalancer(ctx context.Context, adm Client) *balance.Status {
	ctx, cancel := context.WithTimeout(ctx, balancerTimeout)
	defer cancel()
	status, err := SendBalancing(ctx, adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
	if err != nil {
		return nil
	}
	status.Moves = []balance.Move{}
	return status
}

// describeOperations is like describeBalancer, but returns an empty status instead of nil.
func describeOperations(ctx context.Context, adm Client, cluster *Cluster) *balance.Status {
	if cluster.Controller < 0 {
		return new(balance.Status)
	}
	return cmp.Or(describeBalancer(ctx, adm), new(balance.Status))
}

// hedgeDelay is how long the first broker has before the others are asked too, and how long they then have to improve
// on an answer. A broker needs less than that to give up on one that does not respond.
const hedgeDelay = 2 * time.Second

// A healthAnswer is the result of asking one broker. Both fields are nil if the broker cannot assess the cluster.
type healthAnswer struct {
	report *health.Report
	err    error
}

// isFinal reports whether no other broker can give a better answer.
func (a healthAnswer) isFinal() bool {
	if a.err != nil {
		return errors.Is(a.err, kerr.ClusterAuthorizationFailed) || IsRejected(a.err)
	}
	return a.report == nil || a.report.ReportedBy == a.report.Controller
}

// requestReport returns the cluster's own report, or nil if it has none. The first broker may be down, or the only one
// that is cut off from the controller, so it asks the others unless that one answers for the controller.
func requestReport(ctx context.Context, adm Client) (*health.Report, error) {
	brokers := append(adm.Wire.SeedBrokers(), adm.Wire.DiscoveredBrokers()...)
	answers := make(chan healthAnswer, len(brokers))
	asked := 0
	askUpTo := func(n int) {
		for ; asked < n; asked++ {
			// A request that loses is not canceled, because that would close a connection that others may be using.
			go func(b *kgo.Broker) { answers <- askForReport(ctx, withoutTimeout{b}) }(brokers[asked])
		}
	}
	askUpTo(1)
	var best healthAnswer
	for received := 0; received < len(brokers); askUpTo(len(brokers)) {
		select {
		case a := <-answers:
			if a.isFinal() {
				return a.report, a.err
			}
			received++
			best.err = cmp.Or(best.err, a.err)
			best.report = chooseReport(best.report, a.report)
		case <-time.After(hedgeDelay):
			if best.report != nil {
				return best.report, nil
			}
		}
	}
	if best.report != nil {
		return best.report, nil
	}
	return nil, best.err
}

// chooseReport returns the one of two reports without a controller that has the newer metadata. Either may be nil.
func chooseReport(a, b *health.Report) *health.Report {
	if a == nil || b != nil && b.MetadataAgeMs < a.MetadataAgeMs {
		return b
	}
	return a
}

// askForReport asks one broker. The report waits for brokers that hang, so b should be a withoutTimeout: kgo sends requests
// that have a timeout field on a separate connection, where this one does not hold up the others.
func askForReport(ctx context.Context, b kmsg.Requestor) healthAnswer {
	var resp protocol.DescribeHealthResponse
	switch err := sendOperation(ctx, b, new(protocol.DescribeHealthRequest), &resp, envelope.ErrNotJocko); {
	case errors.Is(err, envelope.ErrNotJocko):
		return healthAnswer{}
	case errors.Is(err, envelope.ErrOutdatedBroker):
		report, err := askPreviousReleaseForReport(ctx, b)
		return healthAnswer{report, err}
	case err != nil:
		return healthAnswer{err: err}
	}
	return healthAnswer{report: health.DecodeReport(&resp.Report)}
}
