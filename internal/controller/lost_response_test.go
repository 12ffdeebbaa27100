package controller

import (
	"context"
	"testing"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// flakyCaller is a transport whose connection breaks during the first call.
type flakyCaller struct{ calls int }

func (l *flakyCaller) Call(context.Context, metadata.BrokerID, protocol.Message) (rpc.Response, error) {
	if l.calls++; l.calls == 1 {
		return rpc.Response{}, protocol.ErrRequestTimedOut
	}
	return rpc.Response{Message: &protocol.CreateTopicsResponse{
		Topics: []protocol.CreateTopicsResponseCreatableTopicResult{{Name: "a"}},
	}}, nil
}

func TestCreateTopicsRetriesAfterBrokenConnection(t *testing.T) {
	c := NewClient(&flakyCaller{}, metadata.NewStore(), func() metadata.BrokerID { return 1 },
		func() protocol.UUID { return protocol.UUID{1} })
	resp := c.CreateTopics(t.Context(), &protocol.CreateTopicsRequest{
		TimeoutMs: 60_000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: "a"}},
	})
	if code := resp.Topics[0].ErrorCode; code != 0 {
		t.Error(protocol.Error(code))
	}
}
