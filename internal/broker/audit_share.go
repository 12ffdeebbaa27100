package broker

import (
	"log/slog"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file writes the administrative changes of share groups to the audit log.

func (b *Broker) logShareOffsetsAltered(rq *Request, m *protocol.AlterShareGroupOffsetsRequest,
	resp *protocol.AlterShareGroupOffsetsResponse,
) {
	for i, t := range resp.Responses { // in request order, and empty if the whole request failed
		for j, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.changeLogger(rq).Info("share group offset altered", "group", m.GroupId, "topic", t.TopicName,
					"partition", p.PartitionIndex, "start_offset", m.Topics[i].Partitions[j].StartOffset)
			}
		}
	}
}

func (b *Broker) logShareOffsetsDeleted(rq *Request, m *protocol.DeleteShareGroupOffsetsRequest,
	resp *protocol.DeleteShareGroupOffsetsResponse,
) {
	for _, t := range resp.Responses {
		if t.ErrorCode == 0 {
			b.changeLogger(rq).Info("share group offsets deleted", "group", m.GroupId, "topic", t.TopicName)
		}
	}
}

// shareStateLogger returns the logger for a client's change to the state of a share partition. Brokers send the share
// coordinator APIs over inter-node RPC, which is not audited, so a request on a client listener is a manual
// intervention.
func (b *Broker) shareStateLogger(rq *Request, group string, topic protocol.UUID, partition int32) *slog.Logger {
	logger := b.changeLogger(rq).With("group", group, "id", topic)
	if t := rq.Image.TopicByID(topic); t != nil { // the state of a deleted topic can still be deleted
		logger = logger.With("topic", t.Name)
	}
	return logger.With("partition", partition)
}

func (b *Broker) logShareStateInitialized(rq *Request, m *protocol.InitializeShareGroupStateRequest,
	resp *protocol.InitializeShareGroupStateResponse,
) {
	for _, t := range resp.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.shareStateLogger(rq, m.GroupId, t.TopicId, p.Partition).Info("share state initialized on request")
			}
		}
	}
}

// logShareStateFenced logs a read, because it stores the leader epoch and so fences the earlier leaders.
func (b *Broker) logShareStateFenced(rq *Request, m *protocol.ReadShareGroupStateRequest,
	resp *protocol.ReadShareGroupStateResponse,
) {
	for _, t := range resp.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.shareStateLogger(rq, m.GroupId, t.TopicId, p.Partition).Info("share state read and fenced on request")
			}
		}
	}
}

func (b *Broker) logShareStateWritten(rq *Request, m *protocol.WriteShareGroupStateRequest,
	resp *protocol.WriteShareGroupStateResponse,
) {
	for _, t := range resp.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.shareStateLogger(rq, m.GroupId, t.TopicId, p.Partition).Info("share state written on request")
			}
		}
	}
}

func (b *Broker) logShareStateDeleted(rq *Request, m *protocol.DeleteShareGroupStateRequest,
	resp *protocol.DeleteShareGroupStateResponse,
) {
	for _, t := range resp.Results {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				b.shareStateLogger(rq, m.GroupId, t.TopicId, p.Partition).Info("share state deleted on request")
			}
		}
	}
}
