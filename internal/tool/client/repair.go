package client

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ErrRepairUnsupported means that a broker does not implement Jocko's repair extensions.
var ErrRepairUnsupported = errors.New("repairs are not supported by this cluster, because it is Apache Kafka")

// CorruptLog is a replica in which its broker has found corruption.
type CorruptLog struct {
	Broker    int32  `json:"broker"`
	Dir       string `json:"dir"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Reason    string `json:"reason"`
	// RepairState is one of the protocol.Corruption codes, or 0 for a broker that only rebuilds whole replicas.
	RepairState  int8   `json:"repair_state"`
	RepairDetail string `json:"repair_detail"` // why the last attempt failed; may be empty
}

// QuarantinedDir is a partition directory that its broker does not serve. It is one element of
// `quarantine list --format json`.
type QuarantinedDir struct {
	Broker    int32  `json:"broker"`
	Dir       string `json:"dir"`  // the log directory
	Name      string `json:"name"` // in Dir
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Size      int64  `json:"size"` // bytes
	// KeepReason explains why its records cannot be compared with the replicas. If it is empty, a removal does that.
	KeepReason string `json:"keep_reason"`
	// Retired is set if its broker removes it once the in-sync replicas have confirmed its records.
	Retired bool `json:"retired"`
}

// DescribeRepairs returns the corrupt replicas and the quarantined directories of a broker. It fails with
// ErrRepairUnsupported if the broker lacks the extension, or with the request's error.
func DescribeRepairs(ctx context.Context, adm Client, broker int32) (corrupt []CorruptLog, dirs []QuarantinedDir, err error) {
	corrupt, dirs, err = describeRepairsAt(ctx, adm.Wire.Broker(int(broker)), broker)
	if err != nil {
		return nil, nil, wrapBrokerError(broker, err)
	}
	return corrupt, dirs, nil
}

// ListQuarantined returns the quarantined directories of brokers, or of all for nil. It returns an *Incomplete if brokers
// are unavailable. It fails if a named broker is unknown, and otherwise like DescribeRepairs.
func ListQuarantined(ctx context.Context, adm Client, brokers []int32) ([]QuarantinedDir, error) {
	selected, err := selectBrokers(ctx, adm, brokers)
	if err != nil {
		return nil, err
	}
	return QueryBrokers(ctx, adm, "quarantined directories", selected, func(ctx context.Context, b Broker) ([]QuarantinedDir, error) {
		_, dirs, err := describeRepairsAt(ctx, adm.ToBroker(b), b.ID)
		return dirs, err
	})
}

func describeRepairsAt(ctx context.Context, to kmsg.Requestor, broker int32) (corrupt []CorruptLog, dirs []QuarantinedDir, err error) {
	req := &protocol.DescribeLogDirsRequest{
		Topics: []protocol.DescribeLogDirsRequestDescribableLogDirTopic{}, IncludeRepairStatus: true,
	}
	var resp protocol.DescribeLogDirsResponse
	if err = sendExtended(ctx, withoutTimeout{to}, req, &resp); err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil && !resp.HasRepairStatus {
		err = ErrRepairUnsupported
	}
	if err != nil {
		return nil, nil, err
	}
	for i := range resp.Results {
		d := &resp.Results[i]
		for _, l := range d.CorruptLogs {
			corrupt = append(corrupt, CorruptLog{broker, d.LogDir, l.Topic, l.Partition, l.Reason, l.RepairState, l.RepairDetail})
		}
		for _, q := range d.QuarantinedDirs {
			dirs = append(dirs, QuarantinedDir{broker, d.LogDir, q.Name, q.Topic, q.Partition, q.Bytes, q.KeepReason, q.Retired})
		}
	}
	return corrupt, dirs, nil
}

// PlanRemoval makes a broker compare a quarantined directory with the in-sync replicas, and returns the offsets that
// only the directory has. Unless force is set, it returns POLICY_VIOLATION if there are any, or if the directory has a
// KeepReason. It also fails with the error of the request.
func PlanRemoval(ctx context.Context, adm Client, q *QuarantinedDir, force bool) ([]Loss, error) {
	var resp protocol.RemoveQuarantinedResponse
	err := sendRepair(ctx, adm, q.Broker, &protocol.RemoveQuarantinedRequest{LogDir: q.Dir, Name: q.Name, Force: force, DryRun: true}, &resp)
	return decodeLosses(resp.Losses), err
}

// RemoveQuarantined deletes a quarantined directory. It fails like PlanRemoval, and with POLICY_VIOLATION if more offsets
// would be lost than the accepted ones, which PlanRemoval has returned.
func RemoveQuarantined(ctx context.Context, adm Client, q *QuarantinedDir, force bool, accepted []Loss) error {
	req := &protocol.RemoveQuarantinedRequest{LogDir: q.Dir, Name: q.Name, Force: force, MaxLostOffsets: countLost(accepted)}
	return sendRepair(ctx, adm, q.Broker, req, new(protocol.RemoveQuarantinedResponse))
}

func decodeLosses(ranges []protocol.LostRange) []Loss {
	losses := []Loss{}
	for _, l := range ranges {
		losses = append(losses, Loss{l.FirstOffset, l.EndOffset, l.Bytes, l.PreviousTimestamp, l.NextTimestamp})
	}
	return losses
}

func countLost(losses []Loss) (offsets int64) {
	for _, l := range losses {
		offsets += l.To - l.From
	}
	return offsets
}

// Salvage is the plan or the result of the salvage of one replica.
type Salvage struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Broker      int32  `json:"broker"`
	Corruption  string `json:"corruption"` // what the broker had found before; empty if nothing
	Start       int64  `json:"start"`
	End         int64  `json:"end"`
	LostOffsets int64  `json:"lost_offsets"` // at most one record each
	Losses      []Loss `json:"losses"`
	Recovered   bool   `json:"recovered"`
	Quarantined string `json:"quarantined"` // path of the original segments; empty if none was replaced

	UnknownTransactions []UnknownTransaction `json:"unknown_transactions"`

	force bool
}

// UnknownTransaction is a transaction that was open at a loss, and whose outcome is unknown.
type UnknownTransaction struct {
	ProducerID int64 `json:"producer_id"`
	// Its intact records before the loss are within [From, To).
	From int64 `json:"from"`
	To   int64 `json:"to"`
	// Aborted is set if the salvage aborts it. Otherwise the producer's next marker ends it.
	Aborted bool `json:"aborted"`
}

// Loss is a range of offsets that a salvage or a removal loses.
type Loss struct {
	From  int64 `json:"from"`
	To    int64 `json:"to"`    // exclusive
	Bytes int64 `json:"bytes"` // of corrupt data; 0 if the data is missing
	// The maximum timestamps of the valid batches around it, in Unix milliseconds, or -1.
	Previous int64 `json:"previous_timestamp"`
	Next     int64 `json:"next_timestamp"`
}

// IsNeeded reports whether the replica is corrupt.
func (s *Salvage) IsNeeded() bool { return len(s.Losses) > 0 || s.Corruption != "" }

// PlanSalvage makes a broker read its whole replica of a partition and report what a salvage would lose. With force,
// the plan and its execution disregard the copies outside the ISR. It fails if the request does or the broker rejects
// the salvage, and in the latter case also returns as much of the plan as is known.
func PlanSalvage(ctx context.Context, adm Client, broker int32, topic string, partition int32, force bool) (*Salvage, error) {
	return salvage(ctx, adm, &Salvage{Topic: topic, Partition: partition, Broker: broker, force: force}, true)
}

// ExecuteSalvage carries out a plan. It fails without changing anything if more offsets would be lost by now.
func ExecuteSalvage(ctx context.Context, adm Client, plan *Salvage) (*Salvage, error) {
	return salvage(ctx, adm, plan, false)
}

func salvage(ctx context.Context, adm Client, plan *Salvage, validate bool) (*Salvage, error) {
	r := new(protocol.SalvageReplicaResponse)
	err := sendRepair(ctx, adm, plan.Broker, &protocol.SalvageReplicaRequest{
		Topic: plan.Topic, Partition: plan.Partition, MaxLostOffsets: plan.LostOffsets, DryRun: validate, Force: plan.force,
	}, r)
	if _, isRejection := errors.AsType[*kerr.Error](err); err != nil && !isRejection {
		return nil, err
	}
	s := &Salvage{
		Topic: plan.Topic, Partition: plan.Partition, Broker: plan.Broker, Corruption: r.Corruption,
		Start: r.LogStartOffset, End: r.LogEndOffset, Losses: decodeLosses(r.Losses), Recovered: !validate, Quarantined: r.QuarantinedDir,
		UnknownTransactions: []UnknownTransaction{}, force: plan.force,
	}
	for _, t := range r.UnknownTransactions {
		s.UnknownTransactions = append(s.UnknownTransactions, UnknownTransaction{t.ProducerId, t.FirstOffset, t.EndOffset, t.Aborted})
	}
	s.LostOffsets = countLost(s.Losses)
	return s, err
}

// sendRepair waits for as long as the broker's disk needs. After a rejection, resp has what the broker has found.
func sendRepair(ctx context.Context, adm Client, broker int32, req, resp protocol.Message) error {
	err := sendOperation(ctx, withoutTimeout{adm.Wire.Broker(int(broker))}, req, resp, ErrRepairUnsupported)
	if _, isRejection := errors.AsType[*kerr.Error](err); err != nil && !isRejection {
		return wrapBrokerError(broker, err)
	}
	return err
}
