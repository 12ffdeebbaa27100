package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Recovery brings back partitions that are corrupt or offline. It is the output of `partition recover --format json`.
type Recovery struct {
	Partitions []PartitionRecovery `json:"partitions"` // those that were examined
}

// A PartitionRecovery salvages the corrupt replicas of a partition, and elects a leader if it has none.
type PartitionRecovery struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Replicas holds those that were read and are intact or can be salvaged, the one with the most records first.
	Replicas []*Salvage `json:"replicas"`
	// NeedsElection is set if it has no leader. The records that only the Unavailable replicas had are then lost.
	NeedsElection bool    `json:"needs_election"`
	Unavailable   []int32 `json:"unavailable"` // the brokers that are down or have no readable log
	// TieredEnd is the offset below which the records are in tiered storage, where they survive the loss of every log. It is 0 if there are none.
	TieredEnd int64  `json:"tiered_end,omitempty"`
	Recovered bool   `json:"recovered"`
	Error     string `json:"error,omitempty"` // why it cannot be recovered

	err error
}

// Name returns the partition's name, such as "orders-3".
func (p *PartitionRecovery) Name() string { return PartitionName(p.Topic, p.Partition) }

// IsDue reports whether the partition needs a recovery, and nothing prevents it.
func (p *PartitionRecovery) IsDue() bool {
	return p.err == nil && !p.Recovered && (p.NeedsElection || slices.ContainsFunc(p.Replicas, (*Salvage).IsNeeded))
}

func (p *PartitionRecovery) fail(err error) {
	if err != nil {
		p.err = fmt.Errorf("%s: %w", p.Name(), err)
		p.Error = ErrorText(err)
	}
}

// CountDue returns the number of partitions that Execute would change.
func (r *Recovery) CountDue() (n int64) {
	for i := range r.Partitions {
		if r.Partitions[i].IsDue() {
			n++
		}
	}
	return n
}

// Err returns the error of the first partition that cannot be recovered, or nil.
func (r *Recovery) Err() (err error) {
	for i := range r.Partitions {
		err = cmp.Or(err, r.Partitions[i].err)
	}
	return err
}

// RecoveryOptions configures PlanRecovery.
type RecoveryOptions struct {
	// Force disregards the replicas that are down, and the copies outside the ISR that a repair cannot use.
	Force bool
	// ReadLeaders also reads the leaders' logs in which no corruption has been found.
	ReadLeaders bool
	// Broker, if not nil, selects the only replicas to read and salvage. No leader is elected then.
	Broker *int32
}

// PlanRecovery makes the brokers read the corrupt replicas of partitions, and all replicas of the offline ones. It
// changes nothing, except that they repair what other copies allow. It fails if the brokers cannot be listed, or like
// DescribeRepairs. The obstacles of single partitions are in the result.
func PlanRecovery(ctx context.Context, adm Client, partitions []PartitionState, opt RecoveryOptions) (*Recovery, error) {
	planner := recoveryPlanner{adm: adm, RecoveryOptions: opt, corrupt: make(map[protocol.TopicPartition][]int32)}
	if err := planner.findCorruptReplicas(ctx); err != nil {
		return nil, err
	}
	tiers, _ := DescribeTiers(ctx, adm) // Without the result, the plan only overstates the loss.
	r := &Recovery{Partitions: []PartitionRecovery{}}
	for i := range partitions {
		state := &partitions[i]
		brokers := planner.chooseReplicas(state)
		if len(brokers) == 0 {
			continue
		}
		p := PartitionRecovery{
			Topic: state.Topic, Partition: state.Partition, NeedsElection: state.IsOffline() && opt.Broker == nil,
			Replicas: []*Salvage{}, Unavailable: []int32{}, TieredEnd: tiers[state.Topic][state.Partition].End,
		}
		p.fail(planner.plan(ctx, &p, brokers))
		r.Partitions = append(r.Partitions, p)
	}
	return r, ctx.Err()
}

type recoveryPlanner struct {
	RecoveryOptions
	adm     Client
	live    []int32 // the brokers that have responded
	corrupt map[protocol.TopicPartition][]int32
}

func (r *recoveryPlanner) findCorruptReplicas(ctx context.Context) error {
	type report struct {
		broker int32
		logs   []CorruptLog
	}
	brokers, err := selectBrokers(ctx, r.adm, nil)
	if err != nil {
		return err
	}
	reports, err := QueryBrokers(ctx, r.adm, "corrupt replicas", brokers, func(ctx context.Context, b Broker) ([]report, error) {
		logs, _, err := describeRepairsAt(ctx, r.adm.ToBroker(b), b.ID)
		if err != nil {
			return nil, err
		}
		return []report{{b.ID, logs}}, nil
	})
	for _, found := range reports {
		r.live = append(r.live, found.broker)
		for _, l := range found.logs {
			tp := protocol.TopicPartition{Topic: l.Topic, Partition: l.Partition}
			r.corrupt[tp] = append(r.corrupt[tp], l.Broker)
		}
	}
	if _, isIncomplete := errors.AsType[*Incomplete](err); isIncomplete && len(r.live) > 0 {
		return nil
	}
	return err
}

// chooseReplicas returns the brokers whose logs of a partition must be read.
func (r *recoveryPlanner) chooseReplicas(p *PartitionState) []int32 {
	corrupt := r.corrupt[protocol.TopicPartition{Topic: p.Topic, Partition: p.Partition}]
	switch {
	case r.Broker != nil && (r.ReadLeaders || slices.Contains(corrupt, *r.Broker)):
		return []int32{*r.Broker}
	case r.Broker != nil:
		return nil
	case p.IsOffline():
		return p.Replicas
	case r.ReadLeaders && !slices.Contains(corrupt, p.Leader):
		return append(corrupt, p.Leader)
	}
	return corrupt
}

// plan reads the replicas on brokers, and returns what prevents the recovery.
func (r *recoveryPlanner) plan(ctx context.Context, p *PartitionRecovery, brokers []int32) error {
	down := without(brokers, r.live)
	if len(down) > 0 && (!r.Force || len(down) == len(brokers)) {
		return fmt.Errorf("start broker %d first, because it may have the records. If it is permanently lost, --force "+
			"continues from another replica", down[0])
	}
	p.Unavailable = append(p.Unavailable, down...)
	var rejection error
	var rejectedEnd int64
	for _, id := range without(brokers, down) {
		s, err := PlanSalvage(ctx, r.adm, id, p.Topic, p.Partition, r.Force)
		switch {
		case err == nil:
			p.Replicas = append(p.Replicas, s)
		case errors.Is(err, kerr.InvalidRequest) && s != nil && len(s.Losses) > 0: // another copy has some of them
			rejection = err
			rejectedEnd = max(rejectedEnd, s.End)
		case p.NeedsElection && errors.Is(err, kerr.ResourceNotFound):
			p.Unavailable = append(p.Unavailable, id)
		case p.NeedsElection && r.Force && errors.Is(err, kerr.KafkaStorageError): // another replica must lead
			p.Unavailable = append(p.Unavailable, id)
			rejection = cmp.Or(rejection, err)
		default:
			return err
		}
	}
	slices.SortStableFunc(p.Replicas, func(a, b *Salvage) int { return cmp.Compare(b.End-b.LostOffsets, a.End-a.LostOffsets) })
	// A log that cannot be opened is rebuilt from the new leader, so it needs no salvage unless it is longer.
	canLead := p.NeedsElection && len(p.Replicas) > 0 && p.Replicas[0].End >= rejectedEnd
	switch {
	case rejection != nil && !canLead:
		return rejection
	case len(p.Replicas) == 0 && len(down) > 0:
		return fmt.Errorf("no running broker has a log. Start broker %d, with an empty disk if its own is lost", down[0])
	case p.NeedsElection:
		return CheckController(ctx, r.adm)
	}
	return nil
}

// Execute carries out the plan, and records the outcome in its partitions. A replica is left unchanged if it would lose
// more offsets by now.
func (r *Recovery) Execute(ctx context.Context, adm Client) {
	for i := range r.Partitions {
		if p := &r.Partitions[i]; p.IsDue() {
			p.fail(p.execute(ctx, adm))
			p.Recovered = p.err == nil
		}
	}
}

func (p *PartitionRecovery) execute(ctx context.Context, adm Client) error {
	for i, plan := range p.Replicas {
		if !plan.IsNeeded() {
			continue
		}
		done, err := ExecuteSalvage(ctx, adm, plan)
		switch {
		case err == nil:
			p.Replicas[i] = done
		case i > 0 && errors.Is(err, kerr.ResourceNotFound): // it is already being rebuilt from the first
		default:
			return err
		}
	}
	if !p.NeedsElection {
		return nil
	}
	return p.elect(ctx, adm)
}

// elect requests an unclean election until the partition has a leader. A salvaged replica needs a moment to be eligible.
func (p *PartitionRecovery) elect(ctx context.Context, adm Client) error {
	const attempts, interval = 20, 250 * time.Millisecond
	offline := []PartitionState{{Topic: p.Topic, Partition: p.Partition, Leader: -1}}
	for attempt := 1; ; attempt++ {
		elections, err := ElectLeaders(ctx, adm, offline, true, false)
		switch {
		case err != nil || elections[0].Error == "":
			return err
		case attempt == attempts:
			return errors.New(elections[0].Error)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(interval):
		}
	}
}
