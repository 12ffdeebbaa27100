package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TopicChanger creates, changes and deletes topics, and deletes records from other topics.
type TopicChanger struct {
	l      *Load
	rnd    *rand.Rand
	topics map[string]*expectedTopic
}

// expectedTopic is a topic's expected state. An in-flight or unanswered request leaves two possible values.
type expectedTopic struct {
	exists, mayChange bool
	partitions        [2]int
	retention         [2]string
}

const changedTopics = 6

func (a *TopicChanger) work(ctx context.Context) error {
	c, err := Connect(a.l.dial)
	if err != nil {
		return err
	}
	defer c.Close()
	for ctx.Err() == nil {
		if err := a.step(c); err != nil {
			return err
		}
		a.l.adminOps.Add(1)
	}
	return nil
}

func (a *TopicChanger) step(c *Client) error {
	name := fmt.Sprintf("meta-%d", a.rnd.IntN(changedTopics))
	m := a.topics[name]
	if m == nil {
		m = &expectedTopic{}
		a.topics[name] = m
	}
	if !m.exists {
		return a.create(c, name, m)
	}
	switch a.rnd.IntN(4) {
	case 0:
		m.mayChange = true
		if err := c.DeleteTopic(name); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
		*m = expectedTopic{}
		a.l.history.Forget(name)
	case 1:
		m.partitions[1]++
		if err := c.CreatePartitions(name, int32(m.partitions[1])); err != nil {
			return fmt.Errorf("partitions of %s: %w", name, err)
		}
		m.partitions[0] = m.partitions[1]
	case 2:
		m.retention[1] = fmt.Sprint(1_000_000_000 + a.rnd.IntN(1_000_000))
		if err := c.SetConfig(name, "retention.ms", m.retention[1]); err != nil {
			return fmt.Errorf("config of %s: %w", name, err)
		}
		m.retention[0] = m.retention[1]
	case 3:
		return a.deleteRecords(c)
	}
	return nil
}

func (a *TopicChanger) create(c *Client, name string, m *expectedTopic) error {
	m.mayChange = true
	m.partitions, m.retention = [2]int{1, 1}, [2]string{"1000000000", "1000000000"}
	if err := c.CreateTopic(name, 1, map[string]string{"retention.ms": "1000000000"}); err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	m.exists, m.mayChange = true, false
	s := a.l.history.NewStream(Partition{name, 0}, false)
	first := a.l.history.Send(s, 3, 0)
	b := record.NewBuilder(record.None, 0)
	for i := range int32(3) {
		k := RecordID{first.Stream, first.Number + i}
		b.Append(time.Now().UnixMilli(), k.Key(), k.Value(100))
	}
	offset, err := c.Produce(s.to, b.Build(), -1)
	if err != nil {
		return fmt.Errorf("produce to %s: %w", name, err)
	}
	a.l.history.Acknowledge(s.to, first, 3, offset, 0)
	return nil
}

// deleteRecords advances a data partition's log start offset slightly.
func (a *TopicChanger) deleteRecords(c *Client) error {
	tp := Partition{a.l.topics[a.rnd.IntN(2)], 0}
	start, err := c.Offset(tp, -2)
	if err != nil {
		return err
	}
	end, err := c.Offset(tp, -1)
	if err != nil {
		return err
	}
	before := start + (end-start)/8
	a.l.history.RequestLogStart(tp, before)
	low, err := c.DeleteRecords(tp, before)
	if err != nil {
		return fmt.Errorf("delete records of %v: %w", tp, err)
	}
	a.l.history.ConfirmLogStart(tp, low)
	return nil
}

// VerifyTopics compares the topics with their expected state and resolves unknown outcomes.
func (l *Load) VerifyTopics(c *Client) {
	t := l.t
	t.Helper()
	topics, err := c.Topics()
	Must(t, err)
	for name, m := range l.admin.topics {
		info, ok := topics[name]
		delete(topics, name)
		if ok != m.exists && !m.mayChange {
			t.Errorf("topic %s: exists = %t, want %t", name, ok, m.exists)
		}
		if !ok {
			*m = expectedTopic{}
			l.history.Forget(name)
			continue
		}
		m.exists, m.mayChange = true, false
		if info.partitions < m.partitions[0] || info.partitions > m.partitions[1] ||
			info.offline > 0 {
			t.Errorf("topic %s: %d partitions, %d offline, want %v", name, info.partitions,
				info.offline, m.partitions)
		}
		value, err := c.Config(name, "retention.ms")
		if err != nil || value != m.retention[0] && value != m.retention[1] {
			t.Errorf("topic %s: retention.ms is %s (%v), want one of %v", name, value, err,
				m.retention)
		}
		m.partitions, m.retention = [2]int{info.partitions, info.partitions},
			[2]string{value, value}
	}
	for _, name := range append(l.topics, l.extra...) {
		if info, ok := topics[name]; !ok || info.offline > 0 {
			t.Errorf("topic %s: got exists=%t and %d offline partitions, want true and 0", name, ok, info.offline)
		}
		delete(topics, name)
	}
	for name := range topics {
		if !strings.HasPrefix(name, "heavy-") {
			t.Errorf("topic %s exists but was never created", name)
		}
	}
}
