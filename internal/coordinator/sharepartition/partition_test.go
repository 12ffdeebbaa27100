package sharepartition

import (
	"context"
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// fakeCoordinator returns the response to every request.
type fakeCoordinator func() protocol.Message

func (f fakeCoordinator) Call(context.Context, metadata.BrokerID, protocol.Message) (rpc.Response, error) {
	return rpc.Response{Message: f()}, nil
}

func newTestManager(t *testing.T, coordinator fakeCoordinator) *Manager {
	id := protocol.UUID{1}
	img, _, err := metadata.Empty().Apply([]metadata.Record{
		&protocol.TopicRecord{Name: share.Topic, TopicId: id},
		&protocol.PartitionRecord{TopicId: id, Replicas: []int32{1}, Isr: []int32{1}, Leader: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	store, cfg := coordtest.Store(1, img), config.NewBroker(config.Map{})
	return NewManager(Options{
		MaxSessionBytes: 1 << 30, Store: store, Config: func() *config.Broker { return cfg }, State: share.NewClient(store, coordinator, nil),
	})
}

// The partition's replacement may have loaded the state before the write, and would deliver the records again.
func TestWriteThatOutlastsReloadFails(t *testing.T) {
	p := &partition{window: newWindow(0, nil, 0), references: 1}
	p.manager = newTestManager(t, func() protocol.Message {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.closeLocked(errReload)
		return &protocol.WriteShareGroupStateResponse{Results: []protocol.WriteShareGroupStateResponseWriteStateResult{
			{Partitions: make([]protocol.WriteShareGroupStateResponsePartitionResult, 1)},
		}}
	})
	p.mu.Lock()
	p.window.archiveAvailable(0, 0)
	commit := p.commitLocked()
	p.mu.Unlock()
	if err := commit.Wait(nil); !errors.Is(err, errReload) {
		t.Errorf("got %v, want %v", err, errReload)
	}
}

func TestSessionLimitAppliesBeforeRemovals(t *testing.T) {
	s, err := newTestManager(t, nil).OpenSession(t.Context(), "g", "a")
	if err != nil {
		t.Fatal(err)
	}
	partitions := make([]protocol.TopicIDPartition, 10_000)
	for i := range partitions {
		partitions[i].Partition = int32(i)
	}
	if err := errors.Join(s.Update(partitions[:1000], nil), s.Update(partitions[1000:2000], partitions[:1000])); err != nil {
		t.Errorf("replacing all partitions: %v", err)
	}
	if err := s.Update(partitions, partitions); !errors.Is(err, protocol.ErrShareSessionLimitReached) {
		t.Errorf("adding and removing too many partitions: %v", err)
	}
}

func TestSourceReaderReportsErrors(t *testing.T) {
	for readErr, want := range map[error]error{
		protocol.ErrOffsetOutOfRange: nil, protocol.ErrKafkaStorageError: protocol.ErrKafkaStorageError,
	} {
		r := sourceReader{readLog: func([]byte, record.Offset) ([]byte, record.Offset, error) { return nil, 0, readErr }}
		if _, err := r.read(0); !errors.Is(err, want) {
			t.Errorf("after %v: got %v, want %v", readErr, err, want)
		}
	}
}
