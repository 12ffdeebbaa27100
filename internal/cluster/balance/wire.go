package balance

import "github.com/travisjeffery/jocko/internal/protocol"

// Request returns the admin operation that performs o.
func (o *Operation) Request() protocol.Message {
	goal := protocol.BalancerGoal{
		Kind: string(o.Kind), Broker: o.Broker, Topic: o.Topic, ReplicationFactor: o.ReplicationFactor, Partition: o.Partition,
		Replicas: o.Replicas, ShortenRetention: o.ShortenRetention, AllowFewerRacks: o.AllowFewerRacks, Unpin: o.Unpin,
	}
	switch {
	case o.Action == Describe:
		return &protocol.DescribeBalancingRequest{Goal: goal}
	case o.DryRun:
		return &protocol.PreviewBalancingRequest{Goal: goal, IsCancellation: o.Action == Cancel}
	case o.Action == Cancel:
		return &protocol.CancelBalancingRequest{Goal: goal}
	}
	return &protocol.StartBalancingRequest{Goal: goal}
}

// OperationOf is the inverse of Operation.Request. It returns nil for any other message.
func OperationOf(request protocol.Message) *Operation {
	switch m := request.(type) {
	case *protocol.DescribeBalancingRequest:
		return decodeGoal(&m.Goal, Describe)
	case *protocol.PreviewBalancingRequest:
		o := decodeGoal(&m.Goal, Start)
		if m.IsCancellation {
			o.Action = Cancel
		}
		o.DryRun = true
		return o
	case *protocol.StartBalancingRequest:
		return decodeGoal(&m.Goal, Start)
	case *protocol.CancelBalancingRequest:
		return decodeGoal(&m.Goal, Cancel)
	}
	return nil
}

func decodeGoal(g *protocol.BalancerGoal, action Action) *Operation {
	return &Operation{
		Kind: Kind(g.Kind), Action: action, Broker: g.Broker, Topic: g.Topic, ReplicationFactor: g.ReplicationFactor,
		Partition: g.Partition, Replicas: g.Replicas, ShortenRetention: g.ShortenRetention, AllowFewerRacks: g.AllowFewerRacks,
		Unpin: g.Unpin,
	}
}

// StatusField returns the status in the response to an Operation.Request. It panics for any other message.
func StatusField(response protocol.Message) *protocol.BalancerStatus {
	switch m := response.(type) {
	case *protocol.DescribeBalancingResponse:
		return &m.Status
	case *protocol.PreviewBalancingResponse:
		return &m.Status
	case *protocol.StartBalancingResponse:
		return &m.Status
	case *protocol.CancelBalancingResponse:
		return &m.Status
	}
	panic("BUG: " + response.Key().String() + " is not an operation of the balancer")
}

// Encode returns those fields of the status that tools print.
func (s *Status) Encode() protocol.BalancerStatus {
	out := protocol.BalancerStatus{
		State: string(s.State), Paused: s.Paused, RunningMoves: int32(s.RunningMoves), PendingMoves: int32(s.PendingMoves),
		BlockedMoves: int32(s.BlockedMoves), Bytes: s.Bytes, EstimateMs: s.EstimateMs, DeletedBytes: s.DeletedBytes,
		Automatic: s.Automatic, Rate: s.Rate, Decommissioning: s.Decommissioning, Maintenance: s.Maintenance, Pinned: int32(s.Pinned),
	}
	for i := range s.Moves {
		m := &s.Moves[i]
		out.Moves = append(out.Moves, protocol.BalancerStatusMove{
			Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, Reason: string(m.Reason), Bytes: m.Bytes,
			Running: m.Running, Problem: m.Problem,
		})
	}
	for _, b := range s.Blocked {
		out.Blocked = append(out.Blocked, protocol.BalancerStatusBlocked{
			Topic: b.Topic, Partition: b.Partition, Broker: b.Broker, Reason: string(b.Reason), Cause: b.Cause, Pinned: b.Pinned,
		})
	}
	for _, l := range s.Losses {
		out.Losses = append(out.Losses, protocol.BalancerStatusLoss(l))
	}
	return out
}

// DecodeStatus is the inverse of Status.Encode. No list in the result is nil, so that none is null in JSON.
func DecodeStatus(in *protocol.BalancerStatus) *Status {
	s := &Status{
		State: State(in.State), Paused: in.Paused, RunningMoves: int(in.RunningMoves), PendingMoves: int(in.PendingMoves),
		BlockedMoves: int(in.BlockedMoves), Bytes: in.Bytes, EstimateMs: in.EstimateMs, DeletedBytes: in.DeletedBytes,
		Moves: []Move{}, Blocked: []Blocked{}, Losses: []Loss{}, Automatic: in.Automatic, Rate: in.Rate, Pinned: int(in.Pinned),
		Decommissioning: copyIDs(in.Decommissioning), Maintenance: copyIDs(in.Maintenance),
	}
	for _, m := range in.Moves {
		s.Moves = append(s.Moves, Move{
			Topic: m.Topic, Partition: m.Partition, From: copyIDs(m.From), To: copyIDs(m.To), Reason: Reason(m.Reason), Bytes: m.Bytes,
			Running: m.Running, Problem: m.Problem,
		})
	}
	for _, b := range in.Blocked {
		s.Blocked = append(s.Blocked, Blocked{
			Topic: b.Topic, Partition: b.Partition, Broker: b.Broker, Reason: Reason(b.Reason), Cause: b.Cause, Pinned: b.Pinned,
		})
	}
	for _, l := range in.Losses {
		s.Losses = append(s.Losses, Loss(l))
	}
	return s
}

func copyIDs(ids []int32) []int32 { return append([]int32{}, ids...) }
