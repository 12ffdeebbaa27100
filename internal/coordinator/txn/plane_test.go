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

	"github.com/travisjeffery/jocko/internal/coordinator/coordtest"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// nodes are the nodes 1 and 2 behind a plane, seen from node 1. Each is what its handler is; one
// without is unreachable.
type nodes struct {
	mu    sync.Mutex
	is    map[metadata.BrokerID]func(protocol.Message) (protocol.Message, error)
	asked []string
	store *metadata.Store
}

// newNodes begins with topic x, whose partition n has the nth leader, and Topic, led by node 2.
func newNodes(t *testing.T, leaders ...int32) *nodes {
	n := &nodes{
		is:    make(map[metadata.BrokerID]func(protocol.Message) (protocol.Message, error)),
		store: coordtest.Store(1, metadata.Empty()),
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

func (n *nodes) apply(t *testing.T, records ...metadata.Record) {
	img, _, err := n.store.Image().Apply(records)
	if err != nil {
		t.Fatal(err)
	}
	n.store.Load(img, n.store.Applied()+1)
}

func (n *nodes) Call(_ context.Context, to metadata.BrokerID, m protocol.Message) (
	rpc.Answer, error,
) {
	n.mu.Lock()
	h := n.is[to]
	n.asked = append(n.asked, fmt.Sprintf("%d %s", to, partitionsOf(m)))
	n.mu.Unlock()
	if h == nil {
		return rpc.Answer{}, rpc.ErrUnreachable
	}
	resp, err := h(m)
	return rpc.Answer{Message: resp}, err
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

// marking is a node that answers each marker with a code.
func marking(code protocol.Error) func(protocol.Message) (protocol.Message, error) {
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

func TestMarkersGoWhereTheirPartitionsAreLed(t *testing.T) {
	n := newNodes(t, 1, 2, 1, -1)
	n.is[1], n.is[2] = marking(0), marking(protocol.ErrNotLeaderOrFollower)
	m := Markers{Partitions: partitions([]string{"x-0", "x-1", "x-2", "x-3", "x-9", "gone-0"})}
	errs := NewMarkerClient(n.store, n).Write(t.Context(), m)
	want := []error{
		nil, protocol.ErrNotLeaderOrFollower, nil, protocol.ErrLeaderNotAvailable, nil, nil,
	}
	if !slices.Equal(errs, want) {
		t.Errorf("answered %v, want %v", errs, want)
	}
	slices.Sort(n.asked)
	if asked := []string{"1 x[0 2]", "2 x[1]"}; !slices.Equal(n.asked, asked) {
		t.Errorf("asked %q, want %q", n.asked, asked)
	}
}

// TestMarkersAreSentUntilTheyAreWritten: a partition whose leader moved is looked up again, however
// long that takes, and one that is deleted has ended. Only then is the transaction complete.
func TestMarkersAreSentUntilTheyAreWritten(t *testing.T) {
	x := protocol.UUID{7}
	lead := func(p, leader int32) metadata.Record {
		return &protocol.PartitionChangeRecord{TopicId: x, PartitionId: p, Leader: leader}
	}
	for name, c := range map[string]struct {
		first  func(protocol.Message) (protocol.Message, error) // what node 2 is at first
		change metadata.Record
	}{
		"the leader moves":          {marking(protocol.ErrNotLeaderOrFollower), lead(0, 1)},
		"the leader dies":           {nil, lead(0, 1)},
		"the topic is deleted":      {nil, &protocol.RemoveTopicRecord{TopicId: x}},
		"the topic is deleted, too": {marking(protocol.ErrUnknownTopicOrPartition), &protocol.RemoveTopicRecord{TopicId: x}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNodes(t, 2)
				n.is[1], n.is[2] = marking(0), c.first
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
					t.Fatalf("after an hour without its leader it is %v", s)
				}
				n.apply(t, c.change)
				time.Sleep(2 * lastMarkerRetry)
				if s := r.machineState()["a"].state; s != CompleteCommit {
					t.Errorf("it is %v", s)
				}
			})
		})
	}
}

// adding is a coordinator that answers each partition with the next code of a list.
func adding(codes ...protocol.Error) func(protocol.Message) (protocol.Message, error) {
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

func TestAClientAsksTheCoordinatorElsewhere(t *testing.T) {
	const again = protocol.ErrConcurrentTransactions
	for name, c := range map[string]struct {
		codes []protocol.Error
		want  error
		begun int // verifications, each before the coordinator is asked
	}{
		"added":                     {[]protocol.Error{0}, nil, 1},
		"refused":                   {[]protocol.Error{protocol.ErrProducerFenced}, protocol.ErrProducerFenced, 1},
		"unreachable":               {[]protocol.Error{protocol.ErrNetworkException}, protocol.ErrNetworkException, 1},
		"the one before ends first": {[]protocol.Error{again, again, 0}, nil, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, begun := newNodes(t), 0
				n.is[2] = adding(c.codes...)
				err := NewClient(n.store, n).AddPartitions(t.Context(), "a", Producer{ID: 1},
					partitions([]string{"x-0", "x-1"}), func() { begun++ })
				if !errors.Is(err, c.want) || begun != c.begun || len(n.asked) != c.begun {
					t.Errorf("%v; %d verifications, asked %q", err, begun, n.asked)
				}
				if n.asked[0] != "2 x[0 1]" {
					t.Errorf("asked %q", n.asked[0])
				}
			})
		})
	}
}

// TestKafka18654: a batch that came before the end of the transaction before was refused at once, and its
// producer rested for longer than that end took. The broker waits as long as a producer would, and no longer.
func TestKafka18654(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, start := newNodes(t), time.Now()
		n.is[2] = adding(slices.Repeat([]protocol.Error{protocol.ErrConcurrentTransactions}, 1000)...)
		err := NewClient(n.store, n).AddPartitions(t.Context(), "a", Producer{ID: 1},
			partitions([]string{"x-0"}), func() {})
		took := time.Since(start)
		if !errors.Is(err, protocol.ErrConcurrentTransactions) || took < completionWait ||
			took > completionWait+firstMarkerRetry {
			t.Errorf("%v after %v", err, took)
		}
	})
}

func TestAClientVerifiesEachPartition(t *testing.T) {
	n := newNodes(t)
	c := NewClient(n.store, n)
	n.is[2] = adding(protocol.ErrTransactionAbortable)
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

// TestABrokerIsToldWhenTheTransactionBeforeHasEnded: it has to begin its verification again, so it
// isn't added behind its back.
func TestABrokerIsToldWhenTheTransactionBeforeHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, p := begun(t)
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
		answer := make(chan error, 1)
		go func() {
			answer <- r.c.AddPartitionsOnce(t.Context(), "a", next, partitions([]string{"x-0"}))
		}()
		synctest.Wait()
		if len(answer) > 0 {
			t.Fatalf("before the markers are written: %v", <-answer)
		}
		close(hold)
		if err := <-answer; !errors.Is(err, protocol.ErrConcurrentTransactions) {
			t.Errorf("after they are: %v", err)
		}
		if s := r.machineState()["a"].state; s != CompleteCommit {
			t.Errorf("the transaction before is %v", s)
		}
		if err := r.c.AddPartitionsOnce(t.Context(), "a", next,
			partitions([]string{"x-0"})); err != nil {
			t.Errorf("asked again: %v", err)
		}
	})
}
