package main

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/client"
	"github.com/travisjeffery/jocko/internal/retention"
	"github.com/travisjeffery/jocko/internal/retention/forecast"
)

// topicOutlook is how long a topic's records last, as JSON shows it.
type topicOutlook struct {
	Topic       string   `json:"topic"`
	Partitions  int      `json:"partitions"`
	Bytes       int64    `json:"bytes"` // of all copies
	BytesPerDay float64  `json:"bytes_per_day"`
	Lasts       *float64 `json:"lasts_seconds"` // null: nothing deletes them
	LimitedBy   string   `json:"limited_by"`    // none, time, size, share or disk
	Partition   *int     `json:"partition"`     // that keeps the least, where something limits it
	Broker      *int32   `json:"broker"`        // that keeps the least
	Dirs        []string `json:"dirs,omitempty"`

	Protection retention.Protection       `json:"protection,omitempty"`
	Paused     []retention.PausedReplica  `json:"paused_replicas,omitempty"`
	Deletions  []retention.TopicDeletions `json:"early_deletions,omitempty"`

	source  *forecast.Topic
	history forecast.History
	// pressure describes the disks of its replicas that throttle or reject writes.
	pressure []string
}

func describeTopics(c *forecast.Cluster) []topicOutlook {
	all := []topicOutlook{}
	seen := c.Foresee()
	for i := range c.Topics {
		t, h := &c.Topics[i], seen.Topics[i]
		out := topicOutlook{
			Topic: t.Name, Partitions: len(t.Partitions), LimitedBy: h.Limit.String(), source: t, history: h,
			Protection: t.Protection,
		}
		out.addDiskStatus(c.Disks)
		for _, p := range t.Partitions {
			out.BytesPerDay += math.Round(p.Rate * 86400)
			for _, r := range p.Replicas {
				out.Bytes += r.Held
			}
		}
		if h.Lasts != forecast.Forever {
			seconds := math.Round(h.Lasts.Seconds())
			out.Lasts, out.Partition = &seconds, &h.Partition
			out.Broker, out.Dirs = &c.Disks[h.Disk].Broker, c.Disks[h.Disk].Dirs
		}
		all = append(all, out)
	}
	return all
}

func noTopic(name string) error {
	return client.PlainError(fmt.Errorf("topic %s: %w", name, kerr.UnknownTopicOrPartition))
}

func (t *topicOutlook) lasts() string {
	if t.Lasts == nil {
		return "forever"
	}
	return span(t.history.Lasts)
}

func (t *topicOutlook) sentences() string {
	lines := []string{t.describeForecast()}
	if t.Protection != "" {
		lines = append(lines, fmt.Sprintf("Disk pressure never shortens it (%s).", t.Protection))
	}
	return strings.Join(slices.Concat(lines, t.pressure, describePaused(t.Paused), describeDeletions(t.Deletions)), "\n")
}

func (t *topicOutlook) describeForecast() string {
	held := fmt.Sprintf("%s holds %s in %s", t.Topic, humanBytes(t.Bytes), partitions(t.Partitions))
	switch {
	case t.source.Kept:
		return held + ".\nIt is compacted: the last record of each key stays for ever."
	case t.BytesPerDay == 0:
		return held + ".\nNo records arrive, so nothing can be said of how long they would last."
	}
	return fmt.Sprintf("%s, and %s arrive a day.\n%s", held, humanBytes(int64(t.BytesPerDay)), t.why())
}

// why says what ends the life of the records first.
func (t *topicOutlook) why() string {
	where := ""
	if t.Broker != nil {
		where = fmt.Sprintf("broker %d", *t.Broker)
	}
	last := "Its records last about " + t.lasts() + ": "
	switch t.history.Limit {
	case forecast.Time:
		return "Its records last " + t.lasts() + ": then retention.ms deletes them."
	case forecast.Size:
		return last + fmt.Sprintf("retention.bytes lets a partition hold %s, and partition %d gets that in this time.",
			humanBytes(t.source.Bytes), *t.Partition)
	case forecast.Share:
		return last + fmt.Sprintf("%s gives it no more room on %s.", t.shares(), where) + t.otherwise()
	case forecast.Full:
		return last + fmt.Sprintf("by then the disk of %s with %s reaches its ceiling, and new records displace the oldest records of the largest topics.",
			where, strings.Join(t.Dirs, " and ")) + t.otherwise()
	}
	return "Nothing deletes its records: `jocko explain disk` tells when the disks are full."
}

// shares names the configs that give a topic its share.
func (t *topicOutlook) shares() string {
	var keys []string
	if t.source.Rules.TopicBytes >= 0 {
		keys = append(keys, "retention.topic.bytes="+fmt.Sprint(t.source.Rules.TopicBytes))
	}
	if t.source.Rules.Percent >= 0 {
		keys = append(keys, "retention.percent="+fmt.Sprint(t.source.Rules.Percent))
	}
	return strings.Join(keys, " with ")
}

// otherwise says how long Kafka's own rule would keep the records.
func (t *topicOutlook) otherwise() string {
	if t.source.Age < 0 {
		return ""
	}
	return "\nretention.ms would keep them for " + span(t.source.Age) + "."
}

// diskOutlook is how full a disk gets, as JSON shows it.
type diskOutlook struct {
	Broker  int32    `json:"broker"`
	Dirs    []string `json:"dirs"`
	Total   int64    `json:"total"`           // bytes
	Used    int64    `json:"used"`            // of them by whatever
	Others  int64    `json:"others"`          // of them by other files than logs
	Ceiling int64    `json:"ceiling"`         // bytes in use above which records are deleted early or writes are rejected
	FullIn  *float64 `json:"full_in_seconds"` // null: it never is
	Holds   int64    `json:"holds"`           // bytes in use once nothing grows any more
	Missing int64    `json:"missing"`         // bytes that are to be kept then and don't fit

	Free        int64   `json:"free"` // bytes, including the reserve
	UsedPercent float64 `json:"used_percent"`
	retention.DiskStatus

	source *forecast.Disk
	fill   forecast.Fill
}

func describeDisks(c *forecast.Cluster) []diskOutlook {
	all := []diskOutlook{}
	seen := c.Foresee()
	for i := range c.Disks {
		d, f := &c.Disks[i], seen.Disks[i]
		out := diskOutlook{
			Broker: d.Broker, Dirs: d.Dirs, Total: d.Total, Used: f.Used, Others: d.Others,
			Ceiling: d.Limit(), Holds: f.Holds, Missing: f.Missing, source: d, fill: f,
			Free: max(d.Total-f.Used, 0), UsedPercent: math.Round(100 * float64(f.Used) / float64(max(d.Total, 1))),
			DiskStatus: d.Status,
		}
		if f.In != forecast.Forever {
			seconds := math.Round(f.In.Seconds())
			out.FullIn = &seconds
		}
		all = append(all, out)
	}
	return all
}

func (d *diskOutlook) sentences() string {
	lines := []string{
		fmt.Sprintf("Broker %d has %s on a disk of %s. %s are in use, %s of them by files other than logs.",
			d.Broker, strings.Join(d.Dirs, " and "), humanBytes(d.Total), humanBytes(d.Used), humanBytes(d.Others)),
		fmt.Sprintf("It is %.0f%% full, with %s free.", d.UsedPercent, humanBytes(d.Free)),
		fmt.Sprintf("Logs may fill it up to %s (log.retention.disk.usage.percent=%d).", humanBytes(d.Ceiling), d.source.Ceiling),
		cmp.Or(describePressure(d.source), d.describeForecast()),
	}
	return strings.Join(slices.Concat(lines, describePaused(d.Paused), describeDeletions(d.Deletions)), "\n")
}

func (d *diskOutlook) describeForecast() string {
	when := "It is that full now"
	if d.fill.In > 0 {
		when = "It will be that full in about " + span(d.fill.In)
	}
	switch {
	case d.FullIn == nil:
		return fmt.Sprintf("It will not get that full: at most %s will be in use.", humanBytes(max(d.Holds, d.Used)))
	case d.source.Ceiling >= 100:
		return when + ". Early deletion is off, so further writes are rejected."
	case d.Missing > 0:
		return when + ". The protected records will not fit: producers will be throttled, then rejected."
	}
	return when + ". From that point, new records displace the oldest records of the largest topics."
}

// span is a time that a person can take in, in its largest unit.
func span(d time.Duration) string {
	for _, u := range []struct {
		size, from time.Duration
		name       string
	}{
		{365 * 24 * time.Hour, 2 * 365 * 24 * time.Hour, "years"},
		{24 * time.Hour, 48 * time.Hour, "days"},
		{time.Hour, 2 * time.Hour, "hours"},
		{time.Minute, 2 * time.Minute, "minutes"},
	} {
		if d >= u.from {
			return fmt.Sprintf("%d %s", int64(math.Round(float64(d)/float64(u.size))), u.name)
		}
	}
	if d.Round(time.Second) == time.Second {
		return "1 second"
	}
	return fmt.Sprintf("%d seconds", int64(math.Round(d.Seconds())))
}
