package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/chaos"
)

// reportedOutage is how long a partition may fail before every broker must report that.
const reportedOutage = 10 * time.Second

// A healthProbe compares the brokers' health reports with what a client experiences in one partition.
type healthProbe struct {
	*agedClients
	r  *rand.Rand
	tp chaos.Partition
	// reads is set if the probe also reads the whole partition. That finds corruption which would otherwise stay hidden
	// from the brokers, so only some histories do it.
	reads bool
}

// run probes the partition until the producers stop. To save time, it writes only after their writes have failed.
func (p *healthProbe) run() {
	for wait(p.produceCtx, 2*time.Second) {
		if failed, _ := p.failedWrites.Load(p.tp); failed == true {
			p.checkOutage("write", p.write)
		}
		if p.reads && p.r.IntN(8) == 0 {
			p.checkOutage("read", p.read)
		}
	}
}

// checkOutage repeats an operation until it succeeds, or has failed for reportedOutage. It then checks the reports.
func (p *healthProbe) checkOutage(name string, operation func(*chaos.Client) error) {
	for began := time.Now(); time.Since(began) < reportedOutage; {
		if p.tryLeaders(operation) == nil || !wait(p.produceCtx, time.Second) {
			return
		}
	}
	reports := p.h.requestReports()
	var healthyAt []int
	for i, r := range reports {
		if r != nil && r.ConditionOf(health.PartitionID{Topic: p.tp.Topic, Partition: p.tp.Index}) == "" {
			healthyAt = append(healthyAt, i)
		}
	}
	if len(healthyAt) == 0 {
		return
	}
	// The outage may have ended since the last attempt, and another may have begun. Only a report that is wrong twice,
	// between three failures, is a violation.
	// A broker reports a slow replica only after a write has waited for health.Patience, and brokers reuse a recent poll.
	secondReportAt := time.Now().Add(health.Patience + time.Second)
	if p.tryLeadersAtOnce(operation) == nil || !wait(p.produceCtx, time.Until(secondReportAt)) {
		return
	}
	// The last attempt coincides with the reports.
	var again []*health.Report
	var wg sync.WaitGroup
	wg.Go(func() { again = p.h.requestReports() })
	err := p.tryLeadersAtOnce(operation)
	wg.Wait()
	for _, i := range healthyAt {
		r := again[i]
		if err != nil && p.produceCtx.Err() == nil && r != nil &&
			r.ConditionOf(health.PartitionID{Topic: p.tp.Topic, Partition: p.tp.Index}) == "" {
			p.h.fail("a %s of %v has failed for %v (%v), but machine %d reports it as healthy: %+v",
				name, p.tp, reportedOutage, err, p.h.pool[i].Number, *r)
		}
	}
}

// tryLeaders runs an operation on each broker that any machine names as the leader, until it succeeds on one.
func (p *healthProbe) tryLeaders(operation func(*chaos.Client) error) error {
	return p.tryBrokers(p.findLeaders(), operation)
}

// tryLeadersAtOnce is like tryLeaders, but does not wait for absent machines first. That takes a second, in which an outage can
// begin or end, or the leader can move.
func (p *healthProbe) tryLeadersAtOnce(operation func(*chaos.Client) error) error {
	var hasSucceeded atomic.Bool
	failures := askMachines(p.h.pool, 2*time.Second, func(conn *chaos.Client) (failure, err error) {
		leader, err := findLeader(conn, p.tp)
		if err != nil {
			return nil, err
		}
		if failure = p.tryBrokers([]int32{leader}, operation); failure == nil {
			hasSucceeded.Store(true)
		}
		return failure, nil
	})
	if hasSucceeded.Load() {
		return nil
	}
	return cmp.Or(append(failures, protocol.ErrLeaderNotAvailable)...)
}

// findLeaders returns the brokers that any machine names as the leader. It includes 0 if a machine does not respond.
func (p *healthProbe) findLeaders() []int32 {
	leaders := askMachines(p.h.pool, 2*time.Second, func(conn *chaos.Client) (int32, error) { return findLeader(conn, p.tp) })
	slices.Sort(leaders)
	return slices.Compact(leaders)
}

func (p *healthProbe) tryBrokers(ids []int32, operation func(*chaos.Client) error) error {
	var err error = protocol.ErrLeaderNotAvailable
	for _, id := range ids {
		if id == 0 {
			continue
		}
		var conn *chaos.Client
		if conn, err = p.h.pool[id-1].connect(); err != nil {
			continue
		}
		conn.Timeout = 2 * time.Second
		err = operation(conn)
		conn.Close()
		if err == nil {
			return nil
		}
	}
	return err
}

func (p *healthProbe) write(conn *chaos.Client) error { return p.writeBatch(conn, p.tp, 200) }

func (p *healthProbe) read(conn *chaos.Client) error {
	_, err := readBatchesFrom(conn, p.tp, earliestLocal) // a failing bucket is not the condition of a partition
	if errors.Is(err, protocol.ErrOffsetOutOfRange) {    // retention has overtaken the probe
		return nil
	}
	return err
}

// askMachines sends a request to all machines concurrently. The result is zero for those that fail or time out.
func askMachines[T any](machines []*Machine, timeout time.Duration, ask func(*chaos.Client) (T, error)) []T {
	results := make([]T, len(machines))
	var wg sync.WaitGroup
	for i, m := range machines {
		wg.Go(func() {
			conn, err := m.connectWithin(time.Second)
			if err != nil {
				return
			}
			defer conn.Close()
			conn.Timeout = timeout
			if result, err := ask(conn); err == nil {
				results[i] = result
			}
		})
	}
	wg.Wait()
	return results
}

// requestReports returns the health report of each machine in the pool, or nil for those that do not respond.
func (h *aged) requestReports() []*health.Report {
	return askMachines(h.pool, 10*time.Second, func(conn *chaos.Client) (*health.Report, error) {
		var answer protocol.AdminResponse
		if err := conn.Call(protocol.NewAdminEnvelope(new(protocol.DescribeHealthRequest), 0), 0, &answer); err != nil {
			return nil, err
		}
		var response protocol.DescribeHealthResponse
		if err := cmp.Or(protocol.ErrorFrom(answer.ErrorCode, answer.ErrorMessage), answer.DecodeBody(&response)); err != nil {
			return nil, err
		}
		return health.DecodeReport(&response.Report), nil
	})
}

// checkNoFalseAlarm returns an error unless every member reports that the recovered cluster is healthy, apart from the
// partitions that the test has destroyed.
func (h *aged) checkNoFalseAlarm() error {
	var destroyed []health.PartitionID
	for _, p := range h.listPartitions() {
		if p.IsOffline() {
			destroyed = append(destroyed, health.PartitionID{Topic: p.Topic, Partition: p.Partition})
		}
	}
	reports := h.requestReports()
	for _, m := range h.members {
		r := reports[m.Number-1]
		if r == nil {
			return fmt.Errorf("machine %d does not report", m.Number)
		}
		for _, c := range r.Causes {
			if c.Kind == health.RecordsLost && !slices.ContainsFunc(c.Subjects, h.isUntampered) {
				continue
			}
			if c.Kind == health.BackupFailing && len(destroyed) > 0 {
				continue
			}
			isExpected := len(c.Symptoms) == 1 && !slices.ContainsFunc(c.Symptoms[0].Partitions, func(p health.PartitionID) bool {
				return !slices.Contains(destroyed, p)
			})
			if !isExpected {
				return fmt.Errorf("machine %d reports %+v", m.Number, c)
			}
		}
	}
	return nil
}

func (h *aged) isUntampered(s health.Subject) bool {
	return !h.tampered[chaos.TP(s.Partition.Topic, s.Partition.Partition)]
}
