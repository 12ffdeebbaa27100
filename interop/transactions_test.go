package interop

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactor is a client library with transactions. A value is one word.
type transactor interface {
	// transact writes the values prefix-0 to prefix-(n-1) to the two partitions of a topic in one
	// transaction, and ends it: commit or abort.
	transact(id, topic, prefix string, n int, end string) error
	// move reads n records of a topic as the only member of a group, writes them to another topic
	// and commits their offsets, all in one transaction, and ends it: commit or abort.
	move(id, group, from, to string, n int, end string) error
	// committed returns the values of the first n records that a read_committed consumer sees.
	committed(topic string, n int) ([]string, error)
	// fenced begins a transaction, starts a second producer with the same ID, and returns an error unless the first
	// producer is fenced.
	fenced(id, topic string) error
}

const perTransaction = 20

// testTransactions tests a client's transactions.
func testTransactions(t *testing.T, c transactor) {
	t.Helper()
	t.Run("commit and abort", func(t *testing.T) {
		topic, id := newTopic(t, 2), topicName(t)+"-id"
		for _, tx := range [][2]string{{"one", "commit"}, {"two", "abort"}, {"three", "commit"}} {
			if err := c.transact(id, topic, tx[0], perTransaction, tx[1]); err != nil {
				t.Fatalf("%s %s: %v", tx[1], tx[0], err)
			}
		}
		sameValues(t, readValues(t, topic, kgo.ReadUncommitted(), 3*perTransaction),
			values("one", "two", "three"))
		got, err := c.committed(topic, 2*perTransaction)
		if err != nil {
			t.Fatal(err)
		}
		sameValues(t, got, values("one", "three"))
	})
	t.Run("offsets", func(t *testing.T) {
		from, to, id := newTopic(t, 2), newTopic(t, 2), topicName(t)+"-id"
		if err := c.transact(id, from, "in", perTransaction, "commit"); err != nil {
			t.Fatal(err)
		}
		group := id + "-group"
		if err := c.move(id, group, from, to, perTransaction, "abort"); err != nil {
			t.Fatal(err)
		}
		if n := groupOffsets(t, group, from); n != 0 {
			t.Errorf("%d offsets committed by an aborted transaction", n)
		}
		if err := c.move(id, group, from, to, perTransaction, "commit"); err != nil {
			t.Fatal(err)
		}
		// Both partitions: the records and the marker of the transaction that wrote them.
		if n := groupOffsets(t, group, from); n < perTransaction || n > perTransaction+2 {
			t.Errorf("offsets of %d records committed, want %d", n, perTransaction)
		}
		got, err := c.committed(to, perTransaction)
		if err != nil {
			t.Fatal(err)
		}
		sameValues(t, got, values("in"))
	})
	t.Run("fenced", func(t *testing.T) {
		if err := c.fenced(topicName(t)+"-id", newTopic(t, 2)); err != nil {
			t.Error(err)
		}
	})
}

// values returns the values written by the transactions with these prefixes.
func values(prefixes ...string) []string {
	var out []string
	for _, p := range prefixes {
		for i := range perTransaction {
			out = append(out, fmt.Sprintf("%s-%d", p, i))
		}
	}
	return out
}

// sameValues fails the test unless got and want hold the same values. Order is ignored because there is none across
// partitions.
func sameValues(t *testing.T, got, want []string) {
	t.Helper()
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if !slices.Equal(got, want) {
		t.Errorf("read %d values, want %d: %q, want %q", len(got), len(want), got, want)
	}
}

// readValues reads a topic from its start until it has n records or more.
func readValues(t *testing.T, topic string, level kgo.IsolationLevel, n int) []string {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(target(t).Addr), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(level),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
	defer cancel()
	var out []string
	for len(out) < n {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("%d of %d records: %v", len(out), n, err)
		}
		f.EachRecord(func(r *kgo.Record) { out = append(out, string(r.Value)) })
	}
	return out
}

// groupOffsets returns the sum of a group's committed offsets in a topic, waiting for pending commits.
func groupOffsets(t *testing.T, group, topic string) int64 {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(target(t).Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), topic)
	if err := cmp.Or(err, topics.Error()); err != nil {
		t.Fatal(err)
	}
	// As in Kafka, a request for all offsets omits a partition whose first commit is pending, so this one names them.
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, true
	req.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: topics[topic].Partitions.Numbers()}}
	var n int64
	retryFor(t, time.Minute, func() error { // markers are written after EndTxn has returned
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			return err
		}
		n = 0
		code := resp.ErrorCode
		for _, fetched := range resp.Topics {
			for _, p := range fetched.Partitions {
				code = cmp.Or(code, p.ErrorCode)
				n += max(p.Offset, 0)
			}
		}
		return kerr.ErrorForCode(code)
	})
	return n
}

// processTransactions is a transactor in a subprocess, driven by these commands:
//
//	transact ID TOPIC PREFIX COUNT commit|abort
//	move ID GROUP FROM TO COUNT commit|abort
//	committed TOPIC COUNT                       -> values VALUE ...
//	fenced ID TOPIC
type processTransactions struct{ *process }

func (p processTransactions) transact(id, topic, prefix string, n int, end string) error {
	return p.run("transact %s %s %s %d %s", id, topic, prefix, n, end)
}

func (p processTransactions) move(id, group, from, to string, n int, end string) error {
	return p.run("move %s %s %s %s %d %s", id, group, from, to, n, end)
}

func (p processTransactions) committed(topic string, n int) ([]string, error) {
	s, err := p.query("values", "committed %s %d", topic, n)
	return strings.Fields(s), err
}

func (p processTransactions) fenced(id, topic string) error {
	return p.run("fenced %s %s", id, topic)
}
