package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TestExplainRetentionLimit checks that each limit's explanation names the config and the broker involved.
func TestExplainRetentionLimit(t *testing.T) {
	disk := forecast.Disk{
		Broker: 2, Dirs: []string{"/a", "/b"}, Disk: retention.Disk{Total: 100e9, Ceiling: 80, Reserve: 5e9},
	}
	topic := forecast.Topic{
		Name: "t", Rules: retention.Rules{Percent: -1, TopicBytes: -1}, Age: -1, Bytes: -1, Segment: 1e8,
		Partitions: []forecast.Partition{{Rate: 1e9 / 86400.0, Replicas: []forecast.Replica{{Size: 1e9}}}},
	}
	for want, change := range map[string]func(*forecast.Topic){
		"t holds 1.0 GB in 1 partition, and receives 1.0 GB per day.\n" +
			"Records are retained for about 80 days: by then the disk of broker 2 with /a and /b reaches its ceiling": func(*forecast.Topic) {},
		"Records are retained for 7 days: then retention.ms deletes them.":                                                         func(t *forecast.Topic) { t.Age = 7 * 24 * time.Hour },
		"retained for about 3 days: retention.bytes limits a partition to 3.0 GB, which partition 0":                               func(t *forecast.Topic) { t.Bytes = 3e9 },
		"retained for about 5 days: retention.topic.bytes=5000000000 limits its size on broker 2.":                                 func(t *forecast.Topic) { t.Rules.TopicBytes = 5e9 },
		"retained for about 10 days: retention.percent=10 limits its size on broker 2.\nretention.ms would keep them for 30 days.": func(t *forecast.Topic) { t.Rules.Percent, t.Age = 10, 30*24*time.Hour },
		"It is compacted":          func(t *forecast.Topic) { t.Kept = true },
		"No records are arriving,": func(t *forecast.Topic) { t.Partitions = []forecast.Partition{{}} },
	} {
		changed := topic
		change(&changed)
		c := forecast.Cluster{Disks: []forecast.Disk{disk}, Topics: []forecast.Topic{changed}}
		if got := describeTopics(&c, c.Forecast())[0].Describe(); !strings.Contains(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestTopicWarnsOfDiskThatFillsFirst checks that a topic's retention is not promised if the disk would reject writes sooner.
func TestTopicWarnsOfDiskThatFillsFirst(t *testing.T) {
	const warning = "The disk of broker 1 with /a will reach its limit in about 100 days, and cannot hold all records"
	for days, wantsWarning := range map[time.Duration]bool{90: false, 200: true} {
		c := forecast.Cluster{
			Disks: []forecast.Disk{{Broker: 1, Dirs: []string{"/a"}, Disk: retention.Disk{Total: 100e9, Ceiling: 100}}},
			Topics: []forecast.Topic{{
				Name: "t", Rules: retention.Rules{Percent: -1, TopicBytes: -1}, Age: days * 24 * time.Hour, Bytes: -1, Segment: 1e8,
				Partitions: []forecast.Partition{{Rate: 1e9 / 86400.0, Replicas: []forecast.Replica{{}}}},
			}},
		}
		if got := describeTopics(&c, c.Forecast())[0].Describe(); strings.Contains(got, warning) != wantsWarning {
			t.Errorf("with a retention of %d days, got:\n%s", days, got)
		}
	}
}

// TestExplainDiskForecast checks the explanation of when a disk fills up and what happens then.
func TestExplainDiskForecast(t *testing.T) {
	topic := forecast.Topic{
		Name: "t", Rules: retention.Rules{Percent: -1, TopicBytes: -1}, Age: -1, Bytes: -1, Segment: 1e8,
		Partitions: []forecast.Partition{{Rate: 1e9 / 86400.0, Replicas: []forecast.Replica{{}}}},
	}
	for _, test := range []struct {
		ceiling    int
		age        time.Duration
		protection retention.Protection
		want       string
	}{
		{80, -1, "", "It will reach that limit in about 80 days. From that point, new records displace the oldest"},
		{100, -1, "", "It will reach that limit in about 100 days. Early deletion is off, so producers will be throttled, then rejected.\n" +
			"To let new records displace the oldest ones instead, set the broker config log.retention.disk.usage.percent=85."},
		{80, 24 * time.Hour, "", "It will not reach that limit: at most 1.0 GB will be in use."},
		{80, 1000 * 24 * time.Hour, retention.LongRetention, "producers will be throttled, then rejected."},
	} {
		topic.Age, topic.Protection = test.age, test.protection
		c := forecast.Cluster{
			Disks:  []forecast.Disk{{Broker: 1, Disk: retention.Disk{Total: 100e9, Ceiling: test.ceiling}}},
			Topics: []forecast.Topic{topic},
		}
		if got := describeDisks(&c, c.Forecast())[0].Describe(); !strings.Contains(got, test.want) {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
}

func TestExplainDiskStatus(t *testing.T) {
	at := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	c := forecast.Cluster{
		Disks: []forecast.Disk{{
			Broker: 3, Disk: retention.Disk{Total: 100e9, Reserve: 5e9, Ceiling: 85},
			Status: retention.DiskStatus{
				Rejecting: true, Cause: retention.OpenTransaction, CauseTopic: "t", CauseBytes: 90e9,
				Paused: []retention.PausedReplica{{Broker: 3, Topic: "t", Partition: 1, Needed: 2e9}},
				Deletions: []retention.TopicDeletions{{
					Broker: 3, Topic: "t", Reason: "pressure", Bytes: 1e9, First: at, Last: at,
					Partitions: map[int32]retention.OffsetRange{0: {From: 10, To: 50}}, Unread: map[string]int64{"g": 7},
				}},
			},
		}},
		Topics: []forecast.Topic{{Name: "t", Partitions: []forecast.Partition{{Replicas: []forecast.Replica{{Size: 96e9}}}}}},
	}
	const want = `Broker 3 rejects writes: its disk is down to the reserve of 5.0 GB.
Cause: topic t uses 90.0 GB, and an open transaction prevents deleting its records.
Replica t-1 on broker 3 is paused: it needs 2.0 GB, and 0 B are available.
Add space, move the replica, or accept shorter retention with the broker config log.retention.disk.shorten.for.catchup=true.
Deleted early: 1.0 GB of topic t, because of disk pressure on broker 3, between 2030-01-02T03:04:05Z and 2030-01-02T03:04:05Z.
  Offsets 10-49 of partition 0.
  Group "g" had not read 7 of these records.`
	disk, topic := describeDisks(&c, c.Forecast())[0].Describe(), describeTopics(&c, c.Forecast())[0].Describe()
	if !strings.HasSuffix(disk, want) || !strings.HasSuffix(topic, want) || !strings.Contains(disk, "96% full, with 4.0 GB free") {
		t.Errorf("got\n%s\n\n%s", disk, topic)
	}
}

func TestExplainTieredTopic(t *testing.T) {
	topic := forecast.Topic{
		Name: "t", Topic: retention.Topic{IsTiered: true, Protection: retention.Tiered}, Rules: retention.Rules{Percent: -1, TopicBytes: -1},
		Age: -1, Bytes: -1, LocalAge: -1, LocalBytes: -1, Segment: 1e8,
		Partitions: []forecast.Partition{{Rate: 1e9 / 86400.0, TieredBytes: 500e9, Replicas: []forecast.Replica{{Size: 60e9}}}},
	}
	const day = 24 * time.Hour
	for _, test := range []struct {
		change func(*forecast.Topic)
		want   string
	}{
		{func(*forecast.Topic) {}, `t holds 60.0 GB on the disks and 500.0 GB in the bucket, in 1 partition, and receives 1.0 GB per day.
Its records are never deleted.
Records stay on the disks for about 64 days: then broker 2 evicts them to free space.
The bucket grows without limit.`},
		{func(*forecast.Topic) {}, "It will not reach that limit: at most 64.0 GB will be in use.\nWhen more than 64.0 GB is used, tiered topics evict"},
		{func(t *forecast.Topic) { t.Age = 7 * day }, "for as long as the topic keeps them.\nThe bucket will hold about 7.0 GB of this topic."},
		{func(t *forecast.Topic) { t.LocalAge = 2 * day }, "for about 2 days: then local.retention.ms evicts them."},
		{func(t *forecast.Topic) { t.LocalBytes = 3e9 }, "for about 3 days: local.retention.bytes limits a replica to 3.0 GB."},
		{func(t *forecast.Topic) { t.Rules.Percent = 10 }, "for about 10 days: retention.percent=10 limits the topic's size on broker 2."},
		{func(t *forecast.Topic) { t.IsTiered = false }, "when the disks will be full.\nNo more records are evicted"},
	} {
		changed := topic
		test.change(&changed)
		topics, disks := Forecast(&forecast.Cluster{
			Disks: []forecast.Disk{{Broker: 2, Disk: retention.Disk{Total: 100e9, Ceiling: 80}}}, Topics: []forecast.Topic{changed},
		})
		if got := topics[0].Describe() + disks[0].Describe(); !strings.Contains(got, test.want) {
			t.Errorf("got  %s\nwant %s", got, test.want)
		}
	}
}

// TestRemovalKeepsReplicationFactor checks that a simulation rejects the removals that decommissioning rejects.
func TestRemovalKeepsReplicationFactor(t *testing.T) {
	disk := retention.Disk{Total: 100e9, Ceiling: 100}
	model := &client.ClusterModel{Cluster: &forecast.Cluster{
		Disks: []forecast.Disk{{Broker: 1, Disk: disk}, {Broker: 2, Disk: disk}, {Broker: 3, Disk: disk}},
		Topics: []forecast.Topic{{
			Name: "t", Rules: retention.Rules{Percent: -1, TopicBytes: -1}, Age: time.Hour, Bytes: -1, Segment: 1e8,
			Partitions: []forecast.Partition{{Rate: 1, Replicas: []forecast.Replica{{Disk: 0}, {Disk: 1}, {Disk: 2}}}},
		}},
	}}
	const want = "topic t has 3 replicas, but only 2 brokers would remain"
	if _, err := Simulate(model, &Scenario{RemoveBrokers: []int32{3}}); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	if _, err := Simulate(model, &Scenario{RemoveBrokers: []int32{3}, AddBrokers: 1}); err != nil {
		t.Errorf("replacing a broker: %v", err)
	}
}
