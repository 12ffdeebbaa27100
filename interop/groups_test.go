package interop

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// groupClient is a client library that consumes in groups. A member reads in the background once it has joined. Its
// name is its client ID, which identifies it in the broker's group descriptions.
type groupClient interface {
	join(member, group, topic string, s settings) error
	// read returns the records that the member has consumed since the last call.
	read(member string) ([]consumedRecord, error)
	// commit commits the offsets of all records that the member has consumed.
	commit(member string) error
	leave(member string) error
}

// settings choose how a member joins: protocol (classic, consumer), assignor, instance (the static
// member's id), pattern (true: the topic is a regular expression), isolation (only in Java).
type settings map[string]string

// consumedRecord is a record's value and position.
type consumedRecord struct {
	topic     string
	partition int32
	offset    int64
	value     string
}

const (
	groupPartitions = 4
	// groupTimeout bounds each step of a group test. It allows for a rebalance of JVMs on a loaded machine.
	groupTimeout = 30 * time.Second
)

// groupTest tests a group whose members share the partitions of a topic.
type groupTest struct {
	t      *testing.T
	c      groupClient
	group  string
	topics []string
	adm    *kadm.Client
	cl     *kgo.Client
	joins  map[string]settings
	unread map[string]bool // values that no member has read yet
	next   int
}

// testGroup runs a client through a group's life cycle. Two members share the partitions and read each record once.
// One leaves, and the other resumes from its offsets. A later member then sees only new records. memberSettings
// apply to members a, b and c in order.
func testGroup(t *testing.T, c groupClient, memberSettings ...settings) {
	t.Helper()
	s := newGroupTest(t, c, newTopic(t, groupPartitions))
	s.configureMembers(memberSettings)
	s.runLifecycle()
}

func newGroupTest(t *testing.T, c groupClient, topics ...string) *groupTest {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(target(t).Addr),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	s := &groupTest{
		t: t, c: c, group: topicName(t) + "-group", topics: topics, adm: kadm.NewClient(cl), cl: cl,
		joins: map[string]settings{}, unread: map[string]bool{},
	}
	t.Cleanup(func() {
		for m := range s.joins {
			if err := c.leave(m); err != nil {
				t.Errorf("%s leaves: %v", m, err)
			}
		}
		cl.Close()
	})
	return s
}

// configureMembers sets the settings of members a, b and c. The last entry applies to any remaining members.
func (s *groupTest) configureMembers(memberSettings []settings) {
	for i, m := range []string{"a", "b", "c"} {
		st := settings{}
		if len(memberSettings) > 0 {
			st = memberSettings[min(i, len(memberSettings)-1)]
		}
		s.joins[s.group+"-"+m] = st
	}
}

func (s *groupTest) runLifecycle() {
	s.t.Helper()
	a, b, c := s.group+"-a", s.group+"-b", s.group+"-c"
	memberSettings := maps.Clone(s.joins)
	clear(s.joins)
	s.join(a, memberSettings[a])
	s.join(b, memberSettings[b])
	s.awaitAssignment(a, b)
	s.write(25)
	s.readAll(a, b)
	s.commit(a, b)
	s.leave(b)
	s.awaitAssignment(a)
	s.write(10)
	s.readAll(a)
	s.commit(a)
	s.checkCommitted(35)
	s.leave(a)
	s.join(c, memberSettings[c])
	s.awaitAssignment(c)
	s.write(1)
	s.readAll(c)
}

func (s *groupTest) join(member string, st settings) {
	s.t.Helper()
	topic := s.topics[0]
	if st["pattern"] != "" {
		topic = st["pattern"]
	}
	if err := s.c.join(member, s.group, topic, st); err != nil {
		s.t.Fatalf("%s joins: %v", member, err)
	}
	s.joins[member] = st
}

func (s *groupTest) leave(member string) {
	s.t.Helper()
	delete(s.joins, member)
	if err := s.c.leave(member); err != nil {
		s.t.Fatalf("%s leaves: %v", member, err)
	}
}

func (s *groupTest) commit(members ...string) {
	s.t.Helper()
	for _, m := range members {
		if err := s.c.commit(m); err != nil {
			s.t.Fatalf("%s commits: %v", m, err)
		}
	}
}

// write adds n records to each partition.
func (s *groupTest) write(n int) {
	s.t.Helper()
	var recs []*kgo.Record
	for range n {
		for _, topic := range s.topics {
			for p := range int32(groupPartitions) {
				v := fmt.Sprintf("value-%d", s.next)
				s.next++
				s.unread[v] = true
				recs = append(recs, &kgo.Record{Topic: topic, Partition: p, Value: []byte(v)})
			}
		}
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), groupTimeout)
	defer cancel()
	if err := s.cl.ProduceSync(ctx, recs...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// readAll waits until the members have read all that was written, each record once and by the
// partition's owner.
func (s *groupTest) readAll(members ...string) {
	s.t.Helper()
	owner := map[string]string{} // topic/partition -> member that read it
	retryFor(s.t, groupTimeout, func() error {
		for _, m := range members {
			recs, err := s.c.read(m)
			if err != nil {
				s.t.Fatalf("%s reads: %v", m, err)
			}
			for _, r := range recs {
				s.checkRecord(m, r, owner)
			}
		}
		if len(s.unread) > 0 {
			return fmt.Errorf("%d records are not read yet, one is %s", len(s.unread),
				anyKey(s.unread))
		}
		return nil
	})
	for _, m := range members {
		if !slices.Contains(slices.Collect(maps.Values(owner)), m) {
			s.t.Errorf("%s consumed no records", m)
		}
	}
}

func (s *groupTest) checkRecord(member string, r consumedRecord, owner map[string]string) {
	s.t.Helper()
	if !s.unread[r.value] {
		s.t.Fatalf("%s consumed duplicate record %+v", member, r)
	}
	delete(s.unread, r.value)
	tp := fmt.Sprintf("%s/%d", r.topic, r.partition)
	if o, ok := owner[tp]; ok && o != member {
		s.t.Fatalf("both %s and %s consumed from %s", o, member, tp)
	}
	owner[tp] = member
}

func anyKey(m map[string]bool) string {
	for k := range m {
		return k
	}
	return ""
}

// checkCommitted fails the test unless the group has committed the offset in every partition.
func (s *groupTest) checkCommitted(offset int64) {
	s.t.Helper()
	got, err := s.adm.FetchOffsets(s.t.Context(), s.group)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, topic := range s.topics {
		for p := range int32(groupPartitions) {
			if r, ok := got.Lookup(topic, p); !ok || r.Err != nil || r.At != offset {
				s.t.Errorf("%s/%d: committed %d, %v; want %d", topic, p, r.At, r.Err, offset)
			}
		}
	}
}

// awaitAssignment waits until the group is stable with exactly these members and a balanced assignment of all
// partitions.
func (s *groupTest) awaitAssignment(members ...string) map[string][]string {
	s.t.Helper()
	var got map[string][]string
	retryFor(s.t, groupTimeout, func() error {
		for m := range s.joins {
			if recs, err := s.c.read(m); err != nil || len(recs) > 0 {
				s.t.Fatalf("%s read %d unexpected records, %v", m, len(recs), err)
			}
		}
		state, assignments, err := s.describe()
		if err != nil {
			return err
		}
		got = assignments
		if state != "Stable" || !isBalanced(assignments, members, len(s.topics)*groupPartitions) {
			return fmt.Errorf("the group is %s and its members own %v, not yet shared by %q", state,
				assignments, members)
		}
		return nil
	})
	return got
}

// isBalanced reports whether exactly these members own all partitions, in equal numbers and without overlap.
func isBalanced(assignments map[string][]string, members []string, partitions int) bool {
	all := map[string]bool{}
	n := 0
	for _, tps := range assignments {
		n += len(tps)
		for _, tp := range tps {
			all[tp] = true
		}
	}
	if len(assignments) != len(members) || n != partitions || len(all) != partitions {
		return false
	}
	for _, m := range members {
		if len(assignments[m]) != partitions/len(members) {
			return false
		}
	}
	return true
}

// describe returns the group's state and the partitions of each client ID, as reported by the broker.
func (s *groupTest) describe() (string, map[string][]string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
	defer cancel()
	assignments := map[string][]string{}
	if s.usesConsumerProtocol() {
		gs, err := s.adm.DescribeConsumerGroups(ctx, s.group)
		if err != nil {
			return "", nil, err
		}
		g := gs[s.group]
		for _, m := range g.Members {
			assignments[m.ClientID] = partitionNames(m.Assignment)
		}
		return g.State, assignments, g.Err
	}
	gs, err := s.adm.DescribeGroups(ctx, s.group)
	if err != nil {
		return "", nil, err
	}
	g := gs[s.group]
	for _, m := range g.Members {
		set := kadm.TopicsSet{}
		if a, ok := m.Assigned.AsConsumer(); ok {
			for _, t := range a.Topics {
				set.Add(t.Topic, t.Partitions...)
			}
		}
		assignments[m.ClientID] = partitionNames(set)
	}
	return g.State, assignments, g.Err
}

// usesConsumerProtocol reports whether the group is a consumer group, which it is while any member uses that
// protocol.
func (s *groupTest) usesConsumerProtocol() bool {
	for _, st := range s.joins {
		if st["protocol"] == "consumer" {
			return true
		}
	}
	return false
}

func partitionNames(set kadm.TopicsSet) []string {
	out := []string{}
	for _, ps := range set.Sorted() {
		for _, p := range ps.Partitions {
			out = append(out, fmt.Sprintf("%s/%d", ps.Topic, p))
		}
	}
	slices.Sort(out)
	return out
}

// retryFor retries f until it succeeds, and fails the test with its last error after d.
func retryFor(t *testing.T, d time.Duration, f func() error) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	deadline := time.Now().Add(d)
	for {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %s: %v", d, err)
		}
		<-tick.C
	}
}

// inbox collects the records that a Go client's member has consumed, and its first error.
type inbox struct {
	mu   sync.Mutex
	recs []consumedRecord
	err  error
}

func (b *inbox) add(r consumedRecord) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.recs = append(b.recs, r)
}

func (b *inbox) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil {
		b.err = err
	}
}

func (b *inbox) drain() ([]consumedRecord, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	recs := b.recs
	b.recs = nil
	return recs, b.err
}

// processGroups is a groupClient in a subprocess, driven by these commands:
//
//	join MEMBER GROUP TOPIC K=V,...
//	read MEMBER                        -> placed TOPIC PARTITION OFFSET VALUE ...
//	commit MEMBER
//	leave MEMBER
type processGroups struct{ *process }

func (p processGroups) join(member, group, topic string, s settings) error {
	return p.run("join %s %s %s %s", member, group, topic, formatConfigs(s))
}

func (p processGroups) read(member string) ([]consumedRecord, error) {
	lines, err := p.do("read %s", member)
	if err != nil {
		return nil, err
	}
	var out []consumedRecord
	for _, line := range lines {
		f := strings.Fields(line)
		if len(f) != 5 || f[0] != "placed" {
			return nil, fmt.Errorf("unexpected response %q", line)
		}
		partition, err := strconv.ParseInt(f[2], 10, 32)
		if err != nil {
			return nil, err
		}
		offset, err := strconv.ParseInt(f[3], 10, 64)
		if err != nil {
			return nil, err
		}
		out = append(out, consumedRecord{f[1], int32(partition), offset, f[4]})
	}
	return out, nil
}

func (p processGroups) commit(member string) error { return p.run("commit %s", member) }
func (p processGroups) leave(member string) error  { return p.run("leave %s", member) }
