package controller

import (
	"context"
	"testing"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// losesAnAnswer is a plane whose connection breaks during the first call.
type losesAnAnswer struct{ calls int }

func (l *losesAnAnswer) Call(context.Context, metadata.BrokerID, protocol.Message) (rpc.Answer, error) {
	if l.calls++; l.calls == 1 {
		return rpc.Answer{}, protocol.ErrRequestTimedOut
	}
	return rpc.Answer{Message: &protocol.CreateTopicsResponse{
		Topics: []protocol.CreateTopicsResponseCreatableTopicResult{{Name: "a"}},
	}}, nil
}

func TestCreateTopicsOutlastsAConnection(t *testing.T) {
	c := NewClient(&losesAnAnswer{}, metadata.NewStore(), func() metadata.BrokerID { return 1 },
		func() protocol.UUID { return protocol.UUID{1} })
	resp := c.CreateTopics(t.Context(), &protocol.CreateTopicsRequest{
		TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: "a"}},
	})
	if code := resp.Topics[0].ErrorCode; code != 0 {
		t.Error(protocol.Error(code))
	}
}
