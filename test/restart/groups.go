package restart

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/test/chaos"
)

// group finds a group in the model, or makes it.
func (m *Model) group(name, kind string) *groupModel {
	if m.groups[name] == nil {
		m.groups[name] = &groupModel{kind: kind, offsets: offsets{}}
	}
	return m.groups[name]
}

func (o offsets) partitions() []chaos.Partition {
	return slices.SortedFunc(maps.Keys(o), func(a, b chaos.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// randomOffsets returns offsets for a few random partitions.
func (w *Workload) randomOffsets() (offsets, error) {
	o := offsets{}
	w.commitSeq++
	for range 1 + w.rnd.IntN(4) {
		tp, _, _, err := w.pickPartition()
		if err != nil {
			return nil, err
		}
		o[tp] = committed{
			offset: int64(w.rnd.IntN(1000)), leaderEpoch: int32(w.rnd.IntN(3)) - 1,
			metadata: w.text(w.rnd.IntN(40)), commitSeq: w.commitSeq,
		}
	}
	return o, nil
}

// commit commits offsets. An epoch of -1 commits without group membership.
func (w *Workload) commit(group, member string, epoch int32, o offsets) error {
	w.logOp("commit %d offsets of %s", len(o), group)
	rq := kmsg.NewPtrOffsetCommitRequest()
	rq.Version, rq.Group, rq.MemberID, rq.Generation = 9, group, member, epoch
	for _, tp := range o.partitions() {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = tp.Index, o[tp].offset,
			o[tp].leaderEpoch, ref(o[tp].metadata)
		t := kmsg.NewOffsetCommitRequestTopic()
		t.Topic, t.Partitions = tp.Topic, append(t.Partitions, p)
		rq.Topics = append(rq.Topics, t)
	}
	if _, err := callWithRetry[*kmsg.OffsetCommitResponse](w.s, rq); err != nil {
		return fmt.Errorf("commit offsets of %s: %w", group, err)
	}
	maps.Copy(w.m.group(group, "simple").offsets, o)
	return nil
}

func (w *Workload) commitSimple() error {
	o, err := w.randomOffsets()
	if err != nil {
		return err
	}
	return w.commit(fmt.Sprint("simple-", w.rnd.IntN(12)), "", -1, o)
}

// commitAsMember commits offsets of a group in the name of one of its members.
func (w *Workload) commitAsMember() error {
	name, g, m, err := w.pickMember("")
	if err != nil {
		return err
	}
	o, err := w.randomOffsets()
	if err != nil {
		return err
	}
	epoch := g.epoch
	if g.kind == "consumer" {
		epoch = m.epoch
	}
	return w.commit(name, m.id, epoch, o)
}

// pickGroup returns a random group that matches.
func (w *Workload) pickGroup(match func(string, *groupModel) bool) (string, *groupModel, error) {
	var names []string
	for name, g := range w.m.groups {
		if match(name, g) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	name, err := pickOne(w, names)
	return name, w.m.groups[name], err
}

// pickMember returns a random member of a group of the given kind, or of any kind if it is empty.
func (w *Workload) pickMember(kind string) (string, *groupModel, *memberModel, error) {
	name, g, err := w.pickGroup(func(_ string, g *groupModel) bool {
		return len(g.members) > 0 && (kind == "" || kind == g.kind)
	})
	if err != nil {
		return "", nil, nil, err
	}
	return name, g, g.members[w.rnd.IntN(len(g.members))], nil
}

func (w *Workload) deleteOffsets() error {
	name, g, err := w.pickGroup(func(name string, g *groupModel) bool {
		return g.kind == "simple" && len(g.offsets) > 0 && len(w.m.unstable(name)) == 0
	})
	if err != nil {
		return err
	}
	tp := g.offsets.partitions()[w.rnd.IntN(len(g.offsets))]
	w.logOp("delete the offset of %v of %s", tp, name)
	rq := kmsg.NewPtrOffsetDeleteRequest()
	rq.Group = name
	t := kmsg.NewOffsetDeleteRequestTopic()
	p := kmsg.NewOffsetDeleteRequestTopicPartition()
	p.Partition = tp.Index
	t.Topic, t.Partitions = tp.Topic, append(t.Partitions, p)
	rq.Topics = append(rq.Topics, t)
	if _, err := callWithRetry[*kmsg.OffsetDeleteResponse](w.s, rq); err != nil {
		return fmt.Errorf("delete the offset of %v of %s: %w", tp, name, err)
	}
	delete(g.offsets, tp)
	return nil
}

func (w *Workload) deleteGroup() error {
	name, _, err := w.pickGroup(func(name string, g *groupModel) bool {
		return len(g.members) == 0 && len(g.offsets) > 0 && len(w.m.unstable(name)) == 0
	})
	if err != nil {
		return err
	}
	w.logOp("delete group %s", name)
	rq := kmsg.NewPtrDeleteGroupsRequest()
	rq.Version, rq.Groups = 2, []string{name}
	if _, err := callWithRetry[*kmsg.DeleteGroupsResponse](w.s, rq); err != nil {
		return fmt.Errorf("delete group %s: %w", name, err)
	}
	delete(w.m.groups, name)
	return nil
}
