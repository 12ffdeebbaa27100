package forecast

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/retention"
)

const (
	gb   = 1e9
	day  = 24 * time.Hour
	rate = gb / 86400.0 // a gigabyte a day
)

// disk is one of 100 GB of which logs may take 80.
func disk(broker int32) Disk {
	return Disk{Broker: broker, Disk: retention.Disk{Total: 100 * gb, Reserve: 5 * gb, Ceiling: 80}}
}

// topic is one with a partition on each of some disks, into which so many gigabytes a day come.
func topic(gbs float64, disks ...int) Topic {
	t := Topic{Rules: retention.Rules{Percent: -1, TopicBytes: -1}, Age: -1, Bytes: -1, Segment: gb / 10}
	for _, d := range disks {
		t.Partitions = append(t.Partitions, Partition{Rate: gbs * rate, Replicas: []Replica{{Disk: d}}})
	}
	return t
}

func with(t Topic, change func(*Topic)) Topic {
	change(&t)
	return t
}

func about(got, want time.Duration) bool {
	return got == want || got > want*9/10 && got < want*11/10
}

func TestForesee(t *testing.T) {
	for _, test := range []struct {
		name  string
		disks []Disk
		topic Topic // the first of the cluster
		more  []Topic
		lasts time.Duration
		limit Limit
		on    int
	}{
		{name: "nobody writes", disks: []Disk{disk(1)}, topic: topic(0, 0), lasts: Forever, on: -1},
		{
			name:  "a disk that only this topic fills, up to its ceiling",
			disks: []Disk{disk(1)}, topic: topic(1, 0), lasts: 80 * day, limit: Full,
		},
		{
			name:  "topics on one disk get equal space, whatever their rate",
			disks: []Disk{disk(1)}, topic: topic(1, 0), more: []Topic{topic(14, 0)}, lasts: 40 * day, limit: Full,
		},
		{
			name:  "the disk with the least room decides",
			disks: []Disk{disk(1), disk(2)}, topic: topic(1, 0, 1), more: []Topic{topic(14, 1)},
			lasts: 40 * day, limit: Full, on: 1,
		},
		{
			name: "time comes first", disks: []Disk{disk(1)}, lasts: 7 * day, limit: Time,
			topic: with(topic(1, 0), func(t *Topic) { t.Age = 7 * day }),
		},
		{
			name: "the disk comes before time", disks: []Disk{disk(1)}, lasts: 80 * day, limit: Full,
			topic: with(topic(1, 0), func(t *Topic) { t.Age = 700 * day }),
		},
		{
			name: "retention.bytes", disks: []Disk{disk(1)}, lasts: 3 * day, limit: Size,
			topic: with(topic(1, 0), func(t *Topic) { t.Bytes, t.Age = 3*gb, 7*day }),
		},
		{
			name: "retention.topic.bytes, over two partitions", disks: []Disk{disk(1)}, lasts: 5 * day, limit: Share,
			topic: with(topic(1, 0, 0), func(t *Topic) { t.Rules.TopicBytes = 10 * gb }),
		},
		{
			name: "a tenth of the disk", disks: []Disk{disk(1)}, lasts: 9*day + 12*time.Hour, limit: Share,
			topic: with(topic(1, 0), func(t *Topic) { t.Rules.Percent = 10 }),
		},
		{
			name: "no ceiling", lasts: Forever, on: -1, topic: topic(1, 0),
			disks: []Disk{{Broker: 1, Disk: retention.Disk{Total: 100 * gb, Ceiling: 100}}},
		},
		{
			name: "a protected topic leaves the rest to others", disks: []Disk{disk(1)}, lasts: 10 * day, limit: Full,
			topic: topic(1, 0),
			more:  []Topic{with(topic(10, 0), func(t *Topic) { t.Age, t.Protection = 7*day, retention.LongRetention })},
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := Cluster{Disks: test.disks, Topics: append([]Topic{test.topic}, test.more...)}
			got := c.Foresee().Topics[0]
			if !about(got.Lasts, test.lasts) || got.Limit != test.limit || got.Disk != test.on {
				t.Errorf("lasts %v for %v on disk %d; want %v for %v on %d",
					got.Lasts, got.Limit, got.Disk, test.lasts, test.limit, test.on)
			}
		})
	}
}

// TestFill: when disks get full, and what doesn't fit.
func TestFill(t *testing.T) {
	filled := topic(1, 0)
	filled.Partitions[0].Replicas[0].Held = 70 * gb
	spared := with(topic(1, 0), func(t *Topic) { t.Protection, t.Age = retention.LongRetention, 200*day })
	short := with(topic(1, 0), func(t *Topic) { t.Age = 7 * day })
	for _, test := range []struct {
		name    string
		topic   Topic
		in      time.Duration
		missing bool
	}{
		{"an empty disk", topic(1, 0), 80 * day, false},
		{"one that is almost full", filled, 10 * day, false},
		{"one that never is", short, Forever, false},
		{"one that is to hold more than it can", spared, 80 * day, true},
	} {
		c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{test.topic}}
		got := c.Foresee().Disks[0]
		if !about(got.In, test.in) || got.Missing > 0 != test.missing {
			t.Errorf("%s: full in %v, missing %d; want %v, %v", test.name, got.In, got.Missing, test.in, test.missing)
		}
	}
}

// TestLoses: a topic with a share loses what is beyond it, and another one nothing.
func TestLoses(t *testing.T) {
	shared := with(topic(1, 0), func(t *Topic) { t.Rules.TopicBytes = 10 * gb })
	shared.Partitions[0].Replicas[0].Held = 14 * gb
	c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{shared, topic(1, 0)}}
	if lost := c.Loses(); lost[0] < 3.8*gb || lost[0] > 4.2*gb || lost[1] != 0 {
		t.Errorf("%d lost", lost)
	}
}
