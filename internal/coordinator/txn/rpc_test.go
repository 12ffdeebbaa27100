package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// fakeNodes is an rpc.Caller for nodes 1 and 2, as seen from node 1. A node without a handler is unreachable.
type fakeNodes struct {
	mu       sync.Mutex
	handlers map[metadata.BrokerID]func(protocol.Message) (protocol.Message, error)
	calls    []string
	store    *metadata.Store
}

// newFakeNodes creates topic x, whose partition n is led by leaders[n], and Topic, led by node 2.
func newFakeNodes(t *testing.T, leaders ...int32) *fakeNodes {
	n := &fakeNodes{
		handlers: make(map[metadata.BrokerID]func(protocol.Message) (protocol.Message, error)),
		store:    coordtest.Store(1, metadata.Empty()),
	}
	x, own := protocol.UUID{7}, protocol.UUID{8}
	records := []metadata.Record{
		&protocol.TopicRecord{Name: "x", TopicId: x},
		&protocol.TopicRecord{Name: Topic, TopicId: own},
		&protocol.PartitionRecord{TopicId: own, Leader: 2},
	}
	for i, leader := range leaders {
		records = append(records,
			&protocol.PartitionRecord{TopicId: x, PartitionId: int32(i), Leader: leader})
	}
	n.apply(t, records...)
	return n
}

func (n *fakeNodes) apply(t *testing.T, records ...metadata.Record) {
	img, _, err := n.store.Image().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	n.store.Load(img, n.store.Applied()+1)
}

func (n *fakeNodes) Call(_ context.Context, to metadata.BrokerID, m protocol.Message) (
	rpc.Response, error,
) {
	n.mu.Lock()
	h := n.handlers[to]
	n.calls = append(n.calls, fmt.Sprintf("%d %s", to, partitionsOf(m)))
	n.mu.Unlock()
	if h == nil {
		return rpc.Response{}, rpc.ErrUnreachable
	}
	resp, err := h(m)
	return rpc.Response{Message: resp}, err
}

// partitionsOf names the partitions of a request.
func partitionsOf(m protocol.Message) (out string) {
	switch m := m.(type) {
	case *protocol.WriteTxnMarkersRequest:
		for _, t := range m.Markers[0].Topics {
			out += fmt.Sprint(t.Name, t.PartitionIndexes)
		}
	case *protocol.AddPartitionsToTxnRequest:
		for _, t := range m.Transactions[0].Topics {
			out += fmt.Sprint(t.Name, t.Partitions)
		}
	}
	return out
}

// markerHandler responds to each marker with code.
func markerHandler(code protocol.Error) func(protocol.Message) (protocol.Message, error) {
	return func(m protocol.Message) (protocol.Message, error) {
		resp := &protocol.WriteTxnMarkersResponse{}
		for _, t := range m.(*protocol.WriteTxnMarkersRequest).Markers[0].Topics {
			out := protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult{Name: t.Name}
			for _, i := range t.PartitionIndexes {
				out.Partitions = append(out.Partitions,
					protocol.WriteTxnMarkersResponseWritableTxnMarkerPartitionResult{
						PartitionIndex: i, ErrorCode: int16(code),
					})
			}
			resp.Markers = []protocol.WriteTxnMarkersResponseWritableTxnMarkerResult{
				{Topics: append(topicsOf(resp), out)},
			}
		}
		return resp, nil
	}
}

func topicsOf(r *protocol.WriteTxnMarkersResponse,
) []protocol.WriteTxnMarkersResponseWritableTxnMarkerTopicResult {
	if len(r.Markers) == 0 {
		return nil
	}
	return r.Markers[0].Topics
}

func TestMarkersAreSentToPartitionLeaders(t *testing.T) {
	n := newFakeNodes(t, 1, 2, 1, -1)
	n.handlers[1], n.handlers[2] = markerHandler(0), markerHandler(protocol.ErrNotLeaderOrFollower)
	m := Markers{Partitions: partitions([]string{"x-0", "x-1", "x-2", "x-3", "x-9", "gone-0"})}
	errs := NewMarkerClient(n.store, n).Write(t.Context(), m)
	want := []error{
		nil, protocol.ErrNotLeaderOrFollower, nil, protocol.ErrLeaderNotAvailable, nil, nil,
	}
	if !slices.Equal(errs, want) {
		t.Errorf("got %v, want %v", errs, want)
	}
	slices.Sort(n.calls)
	if calls := []string{"1 x[0 2]", "2 x[1]"}; !slices.Equal(n.calls, calls) {
		t.Errorf("got calls %q, want %q", n.calls, calls)
	}
}

// TestMarkersAreRetriedUntilWritten checks that a marker is retried indefinitely until its partition has a leader or
// is deleted. Only then does the transaction complete.
func TestMarkersAreRetriedUntilWritten(t *testing.T) {
	x := protocol.UUID{7}
	lead := func(p, leader int32) metadata.Record {
		return &protocol.PartitionChangeRecord{TopicId: x, PartitionId: p, Leader: leader}
	}
	for name, c := range map[string]struct {
		first  func(protocol.Message) (protocol.Message, error) // initial handler of node 2
		change metadata.Record
	}{
		"the leader moves":          {markerHandler(protocol.ErrNotLeaderOrFollower), lead(0, 1)},
		"the leader dies":           {nil, lead(0, 1)},
		"the topic is deleted":      {nil, &protocol.RemoveTopicRecord{TopicId: x}},
		"the topic is deleted, too": {markerHandler(protocol.ErrUnknownTopicOrPartition), &protocol.RemoveTopicRecord{TopicId: x}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newFakeNodes(t, 2)
				n.handlers[1], n.handlers[2] = markerHandler(0), c.first
				r := newRig(t)
				defer r.stop()
				r.c.options.WriteMarkers = NewMarkerClient(n.store, n).Write
				p, err := r.c.InitProducerID(t.Context(), "a", 60_000, NoProducer)
				if err == nil {
					err = r.c.AddPartitions(t.Context(), "a", p, partitions([]string{"x-0"}), 2)
				}
				if err == nil {
					err = <-r.end(p)
				}
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Hour)
				if s := r.machineState()["a"].state; s != PrepareCommit {
					t.Fatalf("got state %v after an hour without a partition leader, want PrepareCommit", s)
				}
				n.apply(t, c.change)
				time.Sleep(2 * markerBackoff.Max)
				if s := r.machineState()["a"].state; s != CompleteCommit {
					t.Errorf("it is %v", s)
				}
			})
		})
	}
}

// addPartitionsHandler responds to each request with the next of codes for all partitions.
func addPartitionsHandler(codes ...protocol.Error) func(protocol.Message) (protocol.Message, error) {
	return func(m protocol.Message) (protocol.Message, error) {
		var code protocol.Error
		if code, codes = codes[0], codes[1:]; code == protocol.ErrNetworkException {
			return nil, rpc.ErrUnreachable
		}
		t := m.(*protocol.AddPartitionsToTxnRequest).Transactions[0]
		result := protocol.AddPartitionsToTxnResponseAddPartitionsToTxnResult{}
		for _, topic := range t.Topics {
			out := protocol.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult{Name: topic.Name}
			for _, i := range topic.Partitions {
				out.ResultsByPartition = append(out.ResultsByPartition,
					protocol.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult{
						PartitionIndex: i, PartitionErrorCode: int16(code),
					})
			}
			result.TopicResults = append(result.TopicResults, out)
		}
		return &protocol.AddPartitionsToTxnResponse{
			ResultsByTransaction: []protocol.AddPartitionsToTxnResponseAddPartitionsToTxnResult{result},
		}, nil
	}
}

func TestClientCallsRemoteCoordinator(t *testing.T) {
	const concurrent = protocol.ErrConcurrentTransactions
	for name, c := range map[string]struct {
		codes  []protocol.Error
		want   error
		begins int // verifications, one before each call
	}{
		"added":                           {[]protocol.Error{0}, nil, 1},
		"rejected":                        {[]protocol.Error{protocol.ErrProducerFenced}, protocol.ErrProducerFenced, 1},
		"unreachable":                     {[]protocol.Error{protocol.ErrNetworkException}, protocol.ErrNetworkException, 1},
		"previous transaction ends first": {[]protocol.Error{concurrent, concurrent, 0}, nil, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, begins := newFakeNodes(t), 0
				n.handlers[2] = addPartitionsHandler(c.codes...)
				err := NewClient(n.store, n).AddPartitions(t.Context(), "a", Producer{ID: 1},
					partitions([]string{"x-0", "x-1"}), func() { begins++ })
				if !errors.Is(err, c.want) || begins != c.begins || len(n.calls) != c.begins {
					t.Errorf("%v; %d verifications, calls %q", err, begins, n.calls)
				}
				if n.calls[0] != "2 x[0 1]" {
					t.Errorf("first call is %q", n.calls[0])
				}
			})
		})
	}
}

// TestKafka18654 covers a batch that arrives before the previous transaction has completed. Rejecting it immediately
// makes the producer back off for longer than the completion takes, so the broker retries, but only for
// completionWait.
func TestKafka18654(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, start := newFakeNodes(t), time.Now()
		n.handlers[2] = addPartitionsHandler(slices.Repeat([]protocol.Error{protocol.ErrConcurrentTransactions}, 1000)...)
		err := NewClient(n.store, n).AddPartitions(t.Context(), "a", Producer{ID: 1},
			partitions([]string{"x-0"}), func() {})
		took := time.Since(start)
		if !errors.Is(err, protocol.ErrConcurrentTransactions) || took < completionWait ||
			took > completionWait+markerBackoff.Min {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestClientVerifiesEachPartition(t *testing.T) {
	n := newFakeNodes(t)
	c := NewClient(n.store, n)
	n.handlers[2] = addPartitionsHandler(protocol.ErrTransactionAbortable)
	errs, err := c.Verify(t.Context(), "a", Producer{ID: 1}, partitions([]string{"x-1", "y-0", "x-0"}))
	if err != nil || len(errs) != 3 || !errors.Is(errs[1], protocol.ErrTransactionAbortable) {
		t.Errorf("%v, %v", errs, err)
	}
	n.apply(t, &protocol.RemoveTopicRecord{TopicId: protocol.UUID{8}})
	if _, err := c.Verify(t.Context(), "a", Producer{ID: 1},
		partitions([]string{"x-1"})); !errors.Is(err, protocol.ErrNotCoordinator) {
		t.Errorf("without a coordinator: %v", err)
	}
}

// TestAddPartitionsOnceWaitsForPreviousTransaction checks that the partition is not added after the wait, because
// the broker must restart its verification first.
func TestAddPartitionsOnceWaitsForPreviousTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := newRigWithTxn(t)
		defer r.stop()
		hold := make(chan struct{})
		r.c.options.WriteMarkers = func(context.Context, Markers) []error {
			<-hold
			return []error{nil}
		}
		if err := <-r.end(p); err != nil {
			t.Fatal(err)
		}
		next := Producer{ID: p.ID, Epoch: p.Epoch + 1}
		result := make(chan error, 1)
		go func() {
			result <- r.c.AddPartitionsOnce(t.Context(), "a", next, partitions([]string{"x-0"}))
		}()
		synctest.Wait()
		if len(result) > 0 {
			t.Fatalf("got result %v before the markers were written", <-result)
		}
		close(hold)
		if err := <-result; !errors.Is(err, protocol.ErrConcurrentTransactions) {
			t.Errorf("after the markers are written: %v", err)
		}
		if s := r.machineState()["a"].state; s != CompleteCommit {
			t.Errorf("previous transaction is %v", s)
		}
		if err := r.c.AddPartitionsOnce(t.Context(), "a", next,
			partitions([]string{"x-0"})); err != nil {
			t.Errorf("retry: %v", err)
		}
	})
}
