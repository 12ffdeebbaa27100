package forecast

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
)

const (
	gb   = 1e9
	day  = 24 * time.Hour
	rate = gb / 86400.0 // a gigabyte a day
)

// disk returns a 100 GB disk with a ceiling of 80 GB.
func disk(broker int32) Disk {
	return Disk{Broker: broker, Disk: retention.Disk{Total: 100 * gb, Reserve: 5 * gb, Ceiling: 80, FairShare: 50}}
}

// topic returns a topic with one partition on each of the given disks, each receiving gbs GB per day.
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

func TestForecastRetention(t *testing.T) {
	for _, test := range []struct {
		name          string
		disks         []Disk
		topic         Topic // the first of the cluster
		more          []Topic
		wantRetention time.Duration
		limit         Limit
		wantDisk      int
	}{
		{name: "no writes", disks: []Disk{disk(1)}, topic: topic(0, 0), wantRetention: Forever, wantDisk: -1},
		{
			name:  "a disk that only this topic fills, up to its ceiling",
			disks: []Disk{disk(1)}, topic: topic(1, 0), wantRetention: 80 * day, limit: Full,
		},
		{
			name:  "topics on one disk get equal space, whatever their rate",
			disks: []Disk{disk(1)}, topic: topic(1, 0), more: []Topic{topic(14, 0)}, wantRetention: 40 * day, limit: Full,
		},
		{
			name:  "the disk with the least space determines retention",
			disks: []Disk{disk(1), disk(2)}, topic: topic(1, 0, 1), more: []Topic{topic(14, 1)},
			wantRetention: 40 * day, limit: Full, wantDisk: 1,
		},
		{
			name: "time limit reached first", disks: []Disk{disk(1)}, wantRetention: 7 * day, limit: Time,
			topic: with(topic(1, 0), func(t *Topic) { t.Age = 7 * day }),
		},
		{
			name: "disk limit reached before time limit", disks: []Disk{disk(1)}, wantRetention: 80 * day, limit: Full,
			topic: with(topic(1, 0), func(t *Topic) { t.Age = 700 * day }),
		},
		{
			name: "retention.bytes", disks: []Disk{disk(1)}, wantRetention: 3 * day, limit: Size,
			topic: with(topic(1, 0), func(t *Topic) { t.Bytes, t.Age = 3*gb, 7*day }),
		},
		{
			name: "retention.topic.bytes, over two partitions", disks: []Disk{disk(1)}, wantRetention: 5 * day, limit: Share,
			topic: with(topic(1, 0, 0), func(t *Topic) { t.Rules.TopicBytes = 10 * gb }),
		},
		{
			name: "a tenth of the disk", disks: []Disk{disk(1)}, wantRetention: 9*day + 12*time.Hour, limit: Share,
			topic: with(topic(1, 0), func(t *Topic) { t.Rules.Percent = 10 }),
		},
		{
			name: "no ceiling", wantRetention: Forever, wantDisk: -1, topic: topic(1, 0),
			disks: []Disk{{Broker: 1, Disk: retention.Disk{Total: 100 * gb, Ceiling: 100}}},
		},
		{
			name: "a protected topic leaves the rest to others", disks: []Disk{disk(1)}, wantRetention: 59 * day, limit: Full,
			topic: topic(1, 0),
			more:  []Topic{with(topic(3, 0), func(t *Topic) { t.Age, t.Protection = 7*day, retention.LongRetention })},
		},
		{
			name: "a protected topic does not take the fair share", disks: []Disk{disk(1)}, wantRetention: 40 * day, limit: Full,
			topic: topic(1, 0),
			more:  []Topic{with(topic(10, 0), func(t *Topic) { t.Age, t.Protection = 7*day, retention.LongRetention })},
		},
		{
			name: "a protected topic that grows at the ceiling shrinks nothing", disks: []Disk{disk(1)}, limit: Full,
			wantRetention: 32 * day, topic: topic(1, 0),
			more: []Topic{topic(1, 0), with(topic(0.5, 0), func(t *Topic) { t.Protection = retention.InfiniteRetention })},
		},
		{
			name: "a replica without early deletion", wantRetention: Forever, wantDisk: -1,
			disks: []Disk{disk(1), {Broker: 2, Disk: retention.Disk{Total: 1000 * gb, Ceiling: 100}}},
			topic: with(topic(1, 0), func(t *Topic) { t.Partitions[0].Replicas = []Replica{{Disk: 0}, {Disk: 1}} }),
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := Cluster{Disks: test.disks, Topics: append([]Topic{test.topic}, test.more...)}
			got := c.Forecast().Topics[0]
			if !about(got.Retention, test.wantRetention) || got.Limit != test.limit || got.Disk != test.wantDisk {
				t.Errorf("retention %v limited by %v on disk %d; want %v limited by %v on disk %d",
					got.Retention, got.Limit, got.Disk, test.wantRetention, test.limit, test.wantDisk)
			}
		})
	}
}

// TestForecastDiskUsage checks when a disk reaches its ceiling and whether the data fits.
func TestForecastDiskUsage(t *testing.T) {
	filled := topic(1, 0)
	filled.Partitions[0].Replicas[0].Size = 70 * gb
	protected := with(topic(1, 0), func(t *Topic) { t.Protection, t.Age = retention.LongRetention, 200*day })
	short := with(topic(1, 0), func(t *Topic) { t.Age = 7 * day })
	for _, test := range []struct {
		name      string
		topic     Topic
		fullIn    time.Duration
		shortfall bool
	}{
		{"an empty disk", topic(1, 0), 80 * day, false},
		{"an almost full disk", filled, 10 * day, false},
		{"a disk that never fills", short, Forever, false},
		{"an overcommitted disk", protected, 80 * day, true},
	} {
		c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{test.topic}}
		got := c.Forecast().Disks[0]
		if !about(got.FullIn, test.fullIn) || got.Shortfall > 0 != test.shortfall {
			t.Errorf("%s: full in %v, missing %d; want %v, %v", test.name, got.FullIn, got.Shortfall, test.fullIn, test.shortfall)
		}
	}
}

// TestEarlyDeletions checks that a topic loses only what exceeds its share, and that other topics lose nothing.
func TestEarlyDeletions(t *testing.T) {
	shared := with(topic(1, 0), func(t *Topic) { t.Rules.TopicBytes = 10 * gb })
	shared.Partitions[0].Replicas[0].Size = 14 * gb
	c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{shared, topic(1, 0)}}
	if lost := c.EarlyDeletions(); lost[0] < 3.8*gb || lost[0] > 4.2*gb || lost[1] != 0 {
		t.Errorf("%d lost", lost)
	}
}

// TestFullInWithLimitedTopic checks that a busy topic fills a disk only until it has reached its own limit.
func TestFullInWithLimitedTopic(t *testing.T) {
	for _, test := range []struct {
		name   string
		limit  func(*Topic)
		fullIn time.Duration
	}{
		{"no limit", func(*Topic) {}, 80 * day / 101},
		{"retention.bytes", func(t *Topic) { t.Bytes = 20 * gb }, 60 * day},
		{"retention.ms", func(t *Topic) { t.Age = day / 5 }, 60 * day},
		{"retention.topic.bytes", func(t *Topic) { t.Rules.TopicBytes = 20 * gb }, 60 * day},
		{"a share that disk pressure will reduce", func(t *Topic) { t.Rules.TopicBytes = 50 * gb }, 30 * day},
		{"a limit above the disk's size", func(t *Topic) { t.Bytes = 200 * gb }, 80 * day / 101},
		{"purged by Kafka Streams", func(t *Topic) { t.Name = "totals-store-repartition" }, 80 * day},
		{"no longer purged", func(t *Topic) {
			t.Name = "totals-store-repartition"
			t.Partitions[0].Replicas[0].Size = 10 * gb
		}, 70 * day / 101},
	} {
		c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{topic(1, 0), with(topic(100, 0), test.limit)}}
		if got := c.Forecast().Disks[0].FullIn; !about(got, test.fullIn) {
			t.Errorf("%s: full in %v, want %v", test.name, got, test.fullIn)
		}
	}
}

// tiered returns a tiered topic on disk 0, whose eviction limit is 64 GB.
func tiered(gbs float64) Topic {
	t := topic(gbs, 0)
	t.IsTiered, t.Protection = true, retention.Tiered
	t.LocalAge, t.LocalBytes = -1, -1
	t.Partitions[0].Replicas[0].Size = 20 * gb
	return t
}

func TestForecastTieredTopic(t *testing.T) {
	week := with(topic(4, 0), func(t *Topic) { t.Age = 7 * day })
	for _, test := range []struct {
		name         string
		change       func(*Topic)
		more         []Topic
		total, local time.Duration
		evictedBy    Limit
		bucket, disk float64 // in GB
	}{
		{"no limit", func(*Topic) {}, nil, Forever, 64 * day, Full, -1, 64},
		{"retention.ms beyond the disk", func(t *Topic) { t.Age = 365 * day }, nil, 365 * day, 64 * day, Full, 365, 64},
		{"retention.bytes within the disk", func(t *Topic) { t.Bytes = 7 * gb }, nil, 7 * day, 7 * day, None, 7, 7},
		{"local.retention.ms", func(t *Topic) { t.LocalAge = 2 * day }, nil, Forever, 2 * day, Time, -1, 2},
		{"local.retention.bytes", func(t *Topic) { t.LocalBytes = 3 * gb }, nil, Forever, 3 * day, Size, -1, 3},
		{"a share", func(t *Topic) { t.Rules.TopicBytes = 10 * gb }, nil, Forever, 10 * day, Share, -1, 10},
		{"tiered topics keep the same period", func(*Topic) {}, []Topic{tiered(15)}, Forever, 4 * day, Full, -1, 64},
		{"it gives way to other topics", func(*Topic) {}, []Topic{week}, Forever, 36 * day, Full, -1, 64},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := Cluster{Disks: []Disk{disk(1)}, Topics: append([]Topic{with(tiered(1), test.change)}, test.more...)}
			result := c.Forecast()
			got, d := result.Topics[0], result.Disks[0]
			if !about(got.Retention, test.total) || !about(got.Tier.Local.Retention, test.local) || got.Tier.Local.Limit != test.evictedBy {
				t.Errorf("retention %v, of which %v local, limited by %v", got.Retention, got.Tier.Local.Retention, got.Tier.Local.Limit)
			}
			if !about(time.Duration(got.Tier.Bytes), time.Duration(max(test.bucket*gb, -1))) {
				t.Errorf("the bucket holds %d bytes", got.Tier.Bytes)
			}
			if d.FullIn != Forever || d.Shortfall != 0 || !about(time.Duration(d.FinalSize), time.Duration(test.disk*gb)) {
				t.Errorf("disk %+v", d)
			}
			if lost := c.EarlyDeletions(); lost[0] != 0 {
				t.Errorf("%d bytes are deleted early", lost[0])
			}
		})
	}
}

// TestTieredTopicLeavesTheDiskToOthers checks that a topic that is not tiered gets as much space and time as on an empty disk.
func TestTieredTopicLeavesTheDiskToOthers(t *testing.T) {
	c := Cluster{Disks: []Disk{disk(1)}, Topics: []Topic{topic(1, 0), tiered(100)}}
	got := c.Forecast()
	if !about(got.Topics[0].Retention, 80*day) || !about(got.Disks[0].FullIn, 80*day) || got.Topics[1].Tier.Local.Retention > time.Second {
		t.Errorf("retention %v, full in %v, tiered %+v", got.Topics[0].Retention, got.Disks[0].FullIn, got.Topics[1].Tier)
	}
}
