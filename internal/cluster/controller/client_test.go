package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// twoNodes is a fake transport to nodes 1 and 2, each with its own handler, and a client on node 1.
type twoNodes struct {
	*Client
	handlers map[metadata.BrokerID]rpc.Handler
	leader   atomic.Int32 // as known to node 1
	called   []metadata.BrokerID

	applied atomic.Uint64 // applied index reported by the called node
}

func (n *twoNodes) Call(ctx context.Context, to metadata.BrokerID, m protocol.Message) (
	rpc.Response, error,
) {
	n.called = append(n.called, to)
	if h := n.handlers[to]; h != nil {
		resp, err := h(ctx, 1, roundTrip(m))
		if err != nil {
			return rpc.Response{}, err
		}
		return rpc.Response{Message: roundTrip(resp), Applied: n.applied.Load()}, nil
	}
	return rpc.Response{}, rpc.ErrUnreachable
}

// roundTrip encodes and decodes a message in the newest version, as inter-node RPC does. Fields of older versions
// are lost.
func roundTrip(m protocol.Message) protocol.Message {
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

func newTwoNodes() *twoNodes {
	store := metadata.NewStore()
	store.SetSelf(1)
	n := &twoNodes{handlers: make(map[metadata.BrokerID]rpc.Handler)}
	n.Client = NewClient(n, store, func() metadata.BrokerID {
		return metadata.BrokerID(n.leader.Load())
	}, randomID)
	return n
}

// isBarrier reports whether m is the empty request with which a Client catches up with the controller.
func isBarrier(m protocol.Message) bool {
	deletion, ok := m.(*protocol.DeleteTopicsRequest)
	return ok && len(deletion.Topics) == 0
}

func respondWith(resp protocol.Message, err error) rpc.Handler {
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

func TestClientFindsController(t *testing.T) {
	type node = metadata.BrokerID
	for name, c := range map[string]struct {
		leader node
		setup  func(*twoNodes)
		want   protocol.Error
		called []node // the first ones
		took   time.Duration
	}{
		"local controller": {
			leader: 1, setup: func(n *twoNodes) { n.handlers[1] = respondWith(created("a"), nil) },
			called: []node{1},
		},
		"remote controller": {
			leader: 2, setup: func(n *twoNodes) { n.handlers[2] = respondWith(created("a"), nil) },
			called: []node{2},
		},
		"controller changes during request": {
			leader: 2, called: []node{2, 1}, took: 20 * time.Millisecond,
			setup: func(n *twoNodes) {
				n.handlers[1] = respondWith(created("a"), nil)
				n.handlers[2] = func(context.Context, node, protocol.Message) (protocol.Message,
					error,
				) {
					n.leader.Store(1)
					return nil, errNotController
				}
			},
		},
		"controller dies and is replaced": {
			leader: 2, took: 2040 * time.Millisecond,
			called: append(slices.Repeat([]node{2}, 22), 1),
			setup: func(n *twoNodes) {
				n.handlers[1] = respondWith(created("a"), nil)
				time.AfterFunc(2*time.Second, func() { n.leader.Store(1) })
			},
		},
		"no controller: local node returns the reason": {
			leader: -1, want: protocol.ErrKafkaStorageError, called: []node{1},
			setup: func(n *twoNodes) { n.handlers[1] = respondWith(nil, protocol.ErrKafkaStorageError) },
		},
		"no controller elected": {
			leader: -1, want: protocol.ErrRequestTimedOut, called: []node{1, 1}, took: time.Minute,
			setup: func(n *twoNodes) { n.handlers[1] = respondWith(nil, errNotController) },
		},
		"no response": {
			leader: 2, want: protocol.ErrRequestTimedOut, called: []node{2}, took: time.Minute,
			setup: func(n *twoNodes) {
				n.handlers[2] = func(ctx context.Context, _ node, _ protocol.Message) (
					protocol.Message, error,
				) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
			},
		},
		"rejected": {
			leader: 2, want: protocol.ErrPolicyViolation, called: []node{2},
			setup: func(n *twoNodes) { n.handlers[2] = respondWith(nil, protocol.ErrPolicyViolation) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newTwoNodes()
				n.leader.Store(int32(c.leader))
				c.setup(n)
				start := time.Now()
				got := code(n.CreateTopics(t.Context(), create("a", 1)))
				if took := time.Since(start); got != c.want || took != c.took {
					t.Errorf("got %v after %v, want %v after %v", got, took, c.want, c.took)
				}
				if !slices.Equal(n.called[:min(len(n.called), len(c.called))], c.called) {
					t.Errorf("called %v, want %v first", n.called, c.called)
				}
			})
		})
	}
}

// TestOldRequestVersionsAreForwarded sends old-version requests through a node that is not the controller.
func TestOldRequestVersionsAreForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwoNodes()
		n.leader.Store(2)
		n.handlers[2] = func(_ context.Context, _ metadata.BrokerID, m protocol.Message) (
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

// TestResponseWaitsForLocalImage checks that a remote controller's change is in the local image when the call
// returns.
func TestResponseWaitsForLocalImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwoNodes()
		n.leader.Store(2)
		n.handlers[2] = respondWith(created("a"), nil)
		n.applied.Store(9)
		n.store.Advance(8)
		start := time.Now()
		time.AfterFunc(time.Second, func() { n.store.Advance(9) })
		if got := code(n.CreateTopics(t.Context(), create("a", 1))); got != 0 {
			t.Error(got)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("returned after %v, before the change was applied", took)
		}
	})
}

// TestRegistrationIsRetried checks that a starting broker survives a controller failure.
func TestRegistrationIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwoNodes()
		n.leader.Store(2)
		var incarnations []protocol.UUID
		n.handlers[2] = func(_ context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
			if isBarrier(m) {
				return m.Key().NewResponse(), nil
			}
			incarnations = append(incarnations, m.(*protocol.BrokerRegistrationRequest).IncarnationId)
			switch len(incarnations) {
			case 1: // the previous process is still considered alive
				return rejectRegistration(protocol.ErrDuplicateBrokerRegistration), nil
			case 2: // the connection breaks
				return nil, rpc.ErrNoResponse
			}
			return &protocol.BrokerRegistrationResponse{BrokerEpoch: 7}, nil
		}
		id := protocol.UUID{8: 1}
		epoch, err := n.RegisterBroker(t.Context(), "c", metadata.Broker{ID: 1, Incarnation: id}, PreviousRun{Epoch: -1, LastProducerID: -1})
		if epoch != 7 || err != nil || !slices.Equal(incarnations, []protocol.UUID{id, id, id}) {
			t.Errorf("epoch %d, error %v, incarnations %v", epoch, err, incarnations)
		}
	})
}

// A broker exits on DUPLICATE_BROKER_REGISTRATION, and keeps trying after a timeout. It must not take its previous run,
// whose session a new controller has just renewed, for another process.
func TestDuplicateRegistrationMustPersist(t *testing.T) {
	for elected, want := range map[time.Duration]error{
		0: protocol.ErrDuplicateBrokerRegistration, 27 * time.Second: protocol.ErrRequestTimedOut,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newTwoNodes()
			n.leader.Store(2)
			began := time.Now()
			n.handlers[2] = func(context.Context, metadata.BrokerID, protocol.Message) (protocol.Message, error) {
				if time.Since(began) < elected {
					return nil, protocol.ErrNotController
				}
				return rejectRegistration(protocol.ErrDuplicateBrokerRegistration), nil
			}
			_, err := n.RegisterBroker(t.Context(), "c", metadata.Broker{ID: 1}, PreviousRun{Epoch: -1, LastProducerID: -1})
			if !errors.Is(err, want) {
				t.Errorf("with a controller after %v: got %v, want %v", elected, err, want)
			}
		})
	}
}

// TestAllAPIsTimeOutWithoutController checks that every item of a request gets the error.
func TestAllAPIsTimeOutWithoutController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTwoNodes()
		n.leader.Store(2)
		want := int16(protocol.ErrRequestTimedOut)
		ctx := t.Context()
		topics := []protocol.DeleteTopicsRequestDeleteTopicState{{}, {}}
		resources := []protocol.AlterConfigsRequestAlterConfigsResource{{}, {}}
		_, registered := n.RegisterBroker(ctx, "c", metadata.Broker{ID: 1}, PreviousRun{Epoch: -1, LastProducerID: -1})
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
				t.Errorf("%s returned %v", name, protocol.Error(code))
			}
		}
	})
}

// TestClientAuthorizesWithCurrentMetadata sends a change from a node that has not applied the revocation of the sender's
// ACLs yet. In a real cluster, replication usually wins this race.
func TestClientAuthorizesWithCurrentMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const revocationIndex = 7
		n := newTwoNodes()
		n.leader.Store(2)
		n.applied.Store(revocationIndex)
		n.handlers[2] = func(_ context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
			if _, isChange := m.(*protocol.CreateTopicsRequest); isChange {
				t.Error("the change reached the controller")
			}
			return m.Key().NewResponse(), nil
		}
		time.AfterFunc(time.Second, func() { n.store.Advance(revocationIndex) })
		ctx := WithAuthorization(t.Context(), func() error {
			if n.store.Applied() >= revocationIndex {
				return protocol.ErrTopicAuthorizationFailed
			}
			return nil
		})
		_, err := send[*protocol.CreateTopicsResponse](ctx, n.Client, &protocol.CreateTopicsRequest{}, defaultTimeoutMs)
		if !errors.Is(err, protocol.ErrTopicAuthorizationFailed) {
			t.Errorf("got %v, want TOPIC_AUTHORIZATION_FAILED", err)
		}
	})
}
