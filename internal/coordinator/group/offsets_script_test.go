package group

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/script"
)

// Script commands for offsets, in any kind of group. A partition is written topic:0 and its offset topic:0=5.
//
//	commit GROUP x:0=5 y:1=7 [member=a-1 epoch=2] [retention=1m] [pid=9]   pid: in that producer's transaction
//	end-txn pid=9 [abort]                                                   write the transaction's marker
//	offsets GROUP [stable] [x:0 y:1]                                        OffsetFetch; all partitions by default
//	delete-offsets GROUP x:0 y:1
//	delete-group GROUP
func init() {
	commands["commit"] = (*rig).commit
	commands["end-txn"] = func(r *rig, c script.Command) string {
		kind := record.Commit
		if c.Has("abort") {
			kind = record.Abort
		}
		return r.async(func() string {
			return "marker " + errorName(r.endTxn(record.ProducerID(c.Int("pid", 0)), kind))
		})
	}
	commands["offsets"] = (*rig).offsets
	commands["delete-offsets"] = func(r *rig, c script.Command) string {
		return r.async(func() string {
			errs, err := r.c.DeleteOffsets(context.Background(), c.Arg(0), parsePartitions(c.Words[1:]))
			return "delete-offsets " + errorName(err) + errorNames(errs)
		})
	}
	commands["delete-group"] = func(r *rig, c script.Command) string {
		return r.async(func() string {
			return "delete-group " + errorName(r.c.DeleteGroup(context.Background(), c.Arg(0)))
		})
	}
	printers[1] = func(k, v protocol.Record) string {
		key := k.(*protocol.OffsetCommitKey)
		out := fmt.Sprintf("%s offset %s:%d", key.Group, key.Topic, key.Partition)
		if v == nil {
			return out + " none"
		}
		return fmt.Sprintf("%s=%d", out, v.(*protocol.OffsetCommitValue).Offset)
	}
	states = append(states, showOffsets)
}

func errorNames(errs []error) string {
	var out strings.Builder
	for _, err := range errs {
		out.WriteString(" " + errorName(err))
	}
	return out.String()
}

// parsePartitions parses the words that name partitions.
func parsePartitions(words []string) (out []FetchPartition) {
	for _, w := range words {
		topic, index, ok := strings.Cut(w, ":")
		if n, err := strconv.Atoi(index); ok && err == nil {
			out = append(out, FetchPartition{Topic: topic, Partition: int32(n)})
		}
	}
	return out
}

func (r *rig) commit(c script.Command) string {
	rq := &CommitRequest{
		Group: c.Arg(0), Member: r.id(c.Options["member"]),
		Epoch: int32(c.Int("epoch", -1)), RetentionMs: -1,
	}
	if c.Options["retention"] != "" {
		rq.RetentionMs = int64(millis(c, "retention", 0))
	}
	if id := c.Int("pid", -1); id >= 0 {
		rq.Txn = &coordinator.Txn{ProducerID: record.ProducerID(id)}
	}
	for _, w := range c.Words[1:] {
		where, value, _ := strings.Cut(w, "=")
		for _, p := range parsePartitions([]string{where}) {
			n, _ := strconv.Atoi(value)
			rq.Offsets = append(rq.Offsets, Commit{
				Topic: p.Topic, TopicID: r.topicOf(p.Topic),
				Partition: p.Partition, Offset: int64(n), LeaderEpoch: -1,
			})
		}
	}
	return r.async(func() string {
		errs, err := r.c.CommitOffsets(context.Background(), Client{
			ID: "c", Host: "/127.0.0.1",
			Version: 9,
		}, rq)
		return "commit " + errorName(err) + errorNames(errs)
	})
}

// topicOf returns the named topic's ID, or zero if it does not exist.
func (r *rig) topicOf(name string) protocol.UUID {
	if t := r.store.Image().Topic(name); t != nil {
		return t.ID
	}
	return protocol.UUID{}
}

func (r *rig) endTxn(id record.ProducerID, kind record.ControlType) error {
	return coordinator.EndTxn(context.Background(), r.shard(), coordinator.Marker{
		Marker: record.Marker{Type: kind, ProducerID: id}, TransactionVersion: 2,
	})
}

func (r *rig) offsets(c script.Command) string {
	rq := &FetchRequest{
		Group: c.Arg(0), Epoch: -1, Stable: c.Has("stable"),
		Partitions: parsePartitions(c.Words[1:]),
	}
	for i := range rq.Partitions {
		rq.Partitions[i].TopicID = r.topicOf(rq.Partitions[i].Topic)
	}
	return r.async(func() string {
		got, err := r.c.FetchOffsets(context.Background(), rq)
		out := "offsets " + errorName(err)
		for _, o := range got {
			out += fmt.Sprintf(" %s:%d=", o.Topic, o.Partition)
			if o.Err != nil {
				out += errorName(o.Err)
			} else {
				out += fmt.Sprint(o.Offset)
			}
		}
		return out
	})
}

// showOffsets prints a group's committed and pending offsets.
func showOffsets(m *StateMachine, id string) (out []string) {
	show := func(what string, offsets groupOffsets) {
		for p, o := range offsets {
			out = append(out, fmt.Sprintf("  %s %s:%d=%d %q committed at %d", what, p.Topic,
				p.Partition, o.offset, o.metadata, o.committed))
		}
	}
	show("offset", m.offsets.byGroup[id])
	for _, pid := range slices.Sorted(maps.Keys(m.offsets.pending)) {
		show(fmt.Sprintf("pid=%d holds", pid), m.offsets.pending[pid][id])
	}
	slices.Sort(out)
	if len(m.offsets.producers[id]) > 0 {
		out = append(out, fmt.Sprintf("  open transactions: %v",
			slices.Sorted(maps.Keys(m.offsets.producers[id]))))
	}
	return out
}
