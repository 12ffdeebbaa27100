package controller

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// two are two nodes, 1 and 2, behind one plane, and a client on node 1. Each node answers by itself.
type two struct {
	*Client
	answer map[metadata.BrokerID]rpc.Handler
	leader atomic.Int32 // as node 1 knows
	asked  []metadata.BrokerID

	applied atomic.Uint64 // by the node that is asked
}

func (n *two) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (
	rpc.Answer, error,
) {
	n.asked = append(n.asked, to)
	if h := n.answer[to]; h != nil {
		resp, err := h(ctx, 1, onTheWire(m))
		if err != nil {
			return rpc.Answer{}, err
		}
		return rpc.Answer{Message: onTheWire(resp), Applied: n.applied.Load()}, nil
	}
	return rpc.Answer{}, rpc.ErrUnreachable
}

// onTheWire is a message as it comes to another node, which gets the newest version: fields that only
// an older one has are lost.
func onTheWire(m protocol.Message) protocol.Message {
	e := protocol.NewEncoder()
	m.Encode(e, m.Key().MaxVersion())
	out := m.Key().NewRequest()
	if m.IsResponse() {
		out = m.Key().NewResponse()
	}
	if err := out.Decode(protocol.NewDecoder(e.Bytes()), m.Key().MaxVersion()); err != nil {
		panic(err)
	}
	return out
}

func newTwo() *two {
	store := metadata.NewStore()
	store.SetSelf(1)
	n := &two{answer: make(map[metadata.BrokerID]rpc.Handler)}
	n.Client = NewClient(n, store, func() metadata.BrokerID {
		return metadata.BrokerID(n.leader.Load())
	}, randomID)
	return n
}

func says(resp protocol.Message, err error) rpc.Handler {
	return func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
		return resp, err
	}
}

func created(name string) *protocol.CreateTopicsResponse {
	return &protocol.CreateTopicsResponse{
		Topics: []protocol.CreateTopicsResponseCreatableTopicResult{{Name: name}},
	}
}

var errNotController = fmt.Errorf("no: %w", protocol.ErrNotController)

func TestAClientFindsTheController(t *testing.T) {
	type node = metadata.BrokerID
	for name, c := range map[string]struct {
		leader  node
		answers func(*two)
		want    protocol.Error
		asked   []node // the first ones
		took    time.Duration
	}{
		"here": {
			leader: 1, answers: func(n *two) { n.answer[1] = says(created("a"), nil) },
			asked: []node{1},
		},
		"elsewhere": {
			leader: 2, answers: func(n *two) { n.answer[2] = says(created("a"), nil) },
			asked: []node{2},
		},
		"it moved while it was asked": {
			leader: 2, asked: []node{2, 1}, took: 20 * time.Millisecond,
			answers: func(n *two) {
				n.answer[1] = says(created("a"), nil)
				n.answer[2] = func(context.Context, node, protocol.Message) (protocol.Message,
					error,
				) {
					n.leader.Store(1)
					return nil, errNotController
				}
			},
		},
		"it died, and another comes after a second": {
			leader: 2, took: 2040 * time.Millisecond,
			asked: append(slices.Repeat([]node{2}, 22), 1),
			answers: func(n *two) {
				n.answer[1] = says(created("a"), nil)
				time.AfterFunc(2*time.Second, func() { n.leader.Store(1) })
			},
		},
		"none is known: this node knows why": {
			leader: -1, want: protocol.ErrKafkaStorageError, asked: []node{1},
			answers: func(n *two) { n.answer[1] = says(nil, protocol.ErrKafkaStorageError) },
		},
		"none comes": {
			leader: -1, want: protocol.ErrRequestTimedOut, asked: []node{1, 1}, took: time.Minute,
			answers: func(n *two) { n.answer[1] = says(nil, errNotController) },
		},
		"no answer comes": {
			leader: 2, want: protocol.ErrRequestTimedOut, asked: []node{2}, took: time.Minute,
			answers: func(n *two) {
				n.answer[2] = func(ctx context.Context, _ node, _ protocol.Message) (
					protocol.Message, error,
				) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
			},
		},
		"it refuses": {
			leader: 2, want: protocol.ErrPolicyViolation, asked: []node{2},
			answers: func(n *two) { n.answer[2] = says(nil, protocol.ErrPolicyViolation) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTwo()
				n.leader.Store(int32(c.leader))
				c.answers(n)
				start := time.Now()
				got := code(n.CreateTopics(t.Context(), create("a", 1)))
				if took := time.Since(start); got != c.want || took != c.took {
					t.Errorf("answered %v after %v, want %v after %v", got, took, c.want, c.took)
				}
				if !slices.Equal(n.asked[:min(len(n.asked), len(c.asked))], c.asked) {
					t.Errorf("asked %v, want %v first", n.asked, c.asked)
				}
			})
		})
	}
}

// TestOldFormsReachAnotherController: a client of an old version asks a node that isn't the controller.
func TestOldFormsReachAnotherController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwo()
		n.leader.Store(2)
		n.answer[2] = func(_ context.Context, _ metadata.BrokerID, m protocol.Message) (
			protocol.Message, error,
		) {
			img, _, err := metadata.Empty().Apply([]metadata.Record{
				&protocol.TopicRecord{Name: "a", TopicId: protocol.UUID{1}},
				&protocol.FeatureLevelRecord{Name: "group.version", FeatureLevel: 1},
			})
			if err != nil {
				return nil, err
			}
			switch m := m.(type) {
			case *protocol.DeleteTopicsRequest:
				_, resp := deleteTopics(img, m)
				return resp, nil
			case *protocol.UpdateFeaturesRequest:
				_, resp := updateFeatures(img, m, config.NewBroker(nil))
				return resp, nil
			}
			return nil, protocol.ErrUnsupportedVersion
		}
		deleted := n.DeleteTopics(t.Context(), &protocol.DeleteTopicsRequest{
			TopicNames: []string{"a", "b"}, TimeoutMs: 1000,
		})
		if r := deleted.Responses; len(r) != 2 || r[0].ErrorCode != 0 ||
			r[1].ErrorCode != int16(protocol.ErrUnknownTopicOrPartition) {
			t.Errorf("%+v", deleted)
		}
		updated := n.UpdateFeatures(t.Context(), &protocol.UpdateFeaturesRequest{
			TimeoutMs: 1000,
			FeatureUpdates: []protocol.UpdateFeaturesRequestFeatureUpdateKey{
				{Feature: "group.version", MaxVersionLevel: 0, AllowDowngrade: true},
			},
		}, 0)
		if updated.ErrorCode != 0 || len(updated.Results) != 1 {
			t.Errorf("%+v", updated)
		}
	})
}

// TestAnAnswerWaitsForTheImage: the controller has decided elsewhere, and whoever asked looks at the
// image here next.
func TestAnAnswerWaitsForTheImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwo()
		n.leader.Store(2)
		n.answer[2] = says(created("a"), nil)
		n.applied.Store(9)
		n.store.Advance(8)
		start := time.Now()
		time.AfterFunc(time.Second, func() { n.store.Advance(9) })
		if got := code(n.CreateTopics(t.Context(), create("a", 1))); got != 0 {
			t.Error(got)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("answered after %v, before the image has it", took)
		}
	})
}

// TestARegistrationIsRepeated: a broker that starts doesn't end because a controller does.
func TestARegistrationIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwo()
		n.leader.Store(2)
		var incarnations []protocol.UUID
		n.answer[2] = func(_ context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
			incarnations = append(incarnations, m.(*protocol.BrokerRegistrationRequest).IncarnationId)
			switch len(incarnations) {
			case 1: // the broker's last process is taken for alive
				return refusedRegistration(protocol.ErrDuplicateBrokerRegistration), nil
			case 2: // the connection ends
				return nil, fmt.Errorf("no answer: %w", protocol.ErrRequestTimedOut)
			}
			return &protocol.BrokerRegistrationResponse{BrokerEpoch: 7}, nil
		}
		id := protocol.UUID{8: 1}
		epoch, err := n.RegisterBroker(t.Context(), "c", metadata.Broker{ID: 1, Incarnation: id}, Before{Epoch: -1, LastProducerID: -1})
		if epoch != 7 || err != nil || !slices.Equal(incarnations, []protocol.UUID{id, id, id}) {
			t.Errorf("epoch %d, %v, after asking as %v", epoch, err, incarnations)
		}
	})
}

// TestEveryAnswerSaysThatNoControllerWasThere: each of a request's items is answered.
func TestEveryAnswerSaysThatNoControllerWasThere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwo()
		n.leader.Store(2)
		want := int16(protocol.ErrRequestTimedOut)
		ctx := t.Context()
		topics := []protocol.DeleteTopicsRequestDeleteTopicState{{}, {}}
		resources := []protocol.AlterConfigsRequestAlterConfigsResource{{}, {}}
		_, registered := n.RegisterBroker(ctx, "c", metadata.Broker{ID: 1}, Before{Epoch: -1, LastProducerID: -1})
		_, id := NewProducerIDs(n.Client).Next(ctx)
		for name, code := range map[string]int16{
			"DeleteTopics": n.DeleteTopics(ctx,
				&protocol.DeleteTopicsRequest{Topics: topics}).Responses[1].ErrorCode,
			"CreatePartitions": n.CreatePartitions(ctx, &protocol.CreatePartitionsRequest{
				Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{}, {}},
			}).Results[1].ErrorCode,
			"AlterConfigs": n.AlterConfigs(ctx,
				&protocol.AlterConfigsRequest{Resources: resources}).Responses[1].ErrorCode,
			"IncrementalAlterConfigs": n.IncrementalAlterConfigs(ctx,
				&protocol.IncrementalAlterConfigsRequest{
					Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{}},
				}).Responses[0].ErrorCode,
			"ElectLeaders": n.ElectLeaders(ctx, &protocol.ElectLeadersRequest{}).ErrorCode,
			"AlterPartitionReassignments": n.AlterPartitionReassignments(ctx,
				&protocol.AlterPartitionReassignmentsRequest{}).ErrorCode,
			"UpdateFeatures":      n.UpdateFeatures(ctx, &protocol.UpdateFeaturesRequest{}, 0).ErrorCode,
			"UnregisterBroker":    n.UnregisterBroker(ctx, &protocol.UnregisterBrokerRequest{}).ErrorCode,
			"BrokerRegistration":  protocol.CodeOf(registered),
			"AllocateProducerIds": protocol.CodeOf(id),
		} {
			if code != want {
				t.Errorf("%s answers %v", name, protocol.Error(code))
			}
		}
	})
}
