package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// addDiskStatus collects what the brokers report about the topic and the disks of its replicas.
func (t *Topic) addDiskStatus(disks []forecast.Disk, predicted []forecast.DiskForecast) {
	hasReplica := make([]bool, len(disks))
	for _, p := range t.source.Partitions {
		for _, r := range p.Replicas {
			hasReplica[r.Disk] = true
		}
	}
	for i := range disks {
		text := cmp.Or(describePressure(&disks[i]), describeShortfall(&disks[i], predicted[i]))
		if text != "" && hasReplica[i] {
			t.pressure = append(t.pressure, text)
		}
		for _, p := range disks[i].Status.Paused {
			if p.Topic == t.Topic {
				t.Paused = append(t.Paused, p)
			}
		}
		for _, d := range disks[i].Status.Deletions {
			if d.Topic == t.Topic {
				t.Deletions = append(t.Deletions, d)
			}
		}
	}
}

// describeShortfall says that a disk cannot hold the records that it must keep, or returns "" if it can. A topic's forecast
// retention assumes that all writes are accepted, so it would otherwise promise too much.
func describeShortfall(d *forecast.Disk, predicted forecast.DiskForecast) string {
	if predicted.Shortfall == 0 || predicted.FullIn == forecast.Forever {
		return ""
	}
	when := "is at its limit now"
	if predicted.FullIn > 0 {
		when = "will reach its limit in about " + config.HumanDuration(predicted.FullIn)
	}
	return fmt.Sprintf("The disk of broker %d with %s %s, and cannot hold all records that it must keep. "+
		"Producers will be throttled, then rejected.", d.Broker, strings.Join(d.Dirs, " and "), when)
}

// describePressure returns the effect and the cause of pressure that deletion cannot relieve, or "".
func describePressure(d *forecast.Disk) string {
	var effect string
	switch s := &d.Status; {
	case s.Cause == retention.Inodes:
		effect = "rejects writes"
	case s.Rejecting:
		effect = fmt.Sprintf("rejects writes: its disk is down to the reserve of %s", config.HumanBytes(d.Reserve))
	case s.RejectingExempt:
		effect = "rejects writes to topics that are exempt from early deletion"
	case s.Throttle > 0:
		effect = "throttles producers"
	case s.Cause != "":
		effect = "is above its disk ceiling"
	default:
		return ""
	}
	return fmt.Sprintf("Broker %d %s.\nCause: %s.", d.Broker, effect, d.Status.DescribeCause())
}

// maxListed limits the partitions listed in text output. JSON output includes all of them.
const maxListed = 5

func describePaused(paused []retention.PausedReplica) (lines []string) {
	for i, p := range paused {
		if i == maxListed {
			lines = append(lines, fmt.Sprintf("%d more replicas are paused.", len(paused)-i))
			break
		}
		lines = append(lines, fmt.Sprintf("Replica %s on broker %d is paused: it needs %s, and %s are available.",
			client.PartitionName(p.Topic, p.Partition), p.Broker, config.HumanBytes(p.Needed), config.HumanBytes(p.Available)))
	}
	if len(paused) > 0 {
		lines = append(lines, "Add space, move the replica, or accept shorter retention with the broker config "+
			config.LogRetentionDiskShortenForCatchup.Name+"=true.")
	}
	return lines
}

func describeDeletions(deletions []retention.TopicDeletions) (lines []string) {
	for _, d := range deletions {
		reason := "disk pressure"
		if d.Reason == retention.Share.String() {
			reason = "retention.percent or retention.topic.bytes"
		}
		lines = append(lines, fmt.Sprintf("Deleted early: %s of topic %s, because of %s on broker %d, between %s and %s.",
			config.HumanBytes(d.Bytes), d.Topic, reason, d.Broker, d.First.Format(time.RFC3339), d.Last.Format(time.RFC3339)))
		var ranges []string
		for i, partition := range slices.Sorted(maps.Keys(d.Partitions)) {
			if i == maxListed {
				ranges = append(ranges, fmt.Sprintf("and %d more", len(d.Partitions)-i))
				break
			}
			r := d.Partitions[partition]
			ranges = append(ranges, fmt.Sprintf("%d-%d of partition %d", r.From, r.To-1, partition))
		}
		lines = append(lines, "  Offsets "+strings.Join(ranges, ", ")+".")
		for _, group := range slices.Sorted(maps.Keys(d.Unread)) {
			lines = append(lines, fmt.Sprintf("  Group %q had not read %d of these records.", group, d.Unread[group]))
		}
	}
	return lines
}
