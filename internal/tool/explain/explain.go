// Package explain turns retention forecasts into the reports of `jocko explain`, `jocko simulate` and the console.
//
// Forecast describes a cluster as it is, and Simulate describes it after a Scenario. The
// package does no I/O: client.Survey collects its input.
package explain

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Topic is a topic's retention forecast. It is also the JSON output.
type Topic struct {
	Topic       string   `json:"topic"`
	Partitions  int      `json:"partitions"`
	Bytes       int64    `json:"bytes"` // across all replicas
	BytesPerDay float64  `json:"bytes_per_day"`
	Retention   *float64 `json:"lasts_seconds"` // null if retention is unlimited
	LimitedBy   string   `json:"limited_by"`    // none, time, size, share or disk
	Partition   *int     `json:"partition"`     // with the shortest retention, if limited
	Broker      *int32   `json:"broker"`        // with the shortest retention
	Dirs        []string `json:"dirs,omitempty"`

	Tier       *Tier                      `json:"tier,omitempty"` // absent unless the topic is tiered
	Protection retention.Protection       `json:"protection,omitempty"`
	Paused     []retention.PausedReplica  `json:"paused_replicas,omitempty"`
	Deletions  []retention.TopicDeletions `json:"early_deletions,omitempty"`

	source  *forecast.Topic
	history forecast.TopicForecast
	// pressure describes the replicas' disks that throttle or reject writes, or are forecast to.
	pressure []string
	// vetoed is set if only some brokers of a partition have enabled early deletion.
	vetoed bool
}

// Forecast returns a forecast for each of c.Topics and c.Disks, in the same order. Neither result is nil.
func Forecast(c *forecast.Cluster) ([]Topic, []Disk) {
	predicted := c.Forecast()
	return describeTopics(c, predicted), describeDisks(c, predicted)
}

func describeTopics(c *forecast.Cluster, predicted forecast.Result) []Topic {
	all := []Topic{}
	for i := range c.Topics {
		t := &c.Topics[i]
		h := predicted.Topics[i]
		out := Topic{
			Topic: t.Name, Partitions: len(t.Partitions), LimitedBy: h.Limit.String(), source: t, history: h,
			Protection: t.Protection,
		}
		out.addDiskStatus(c.Disks, predicted.Disks)
		for _, p := range t.Partitions {
			out.BytesPerDay += math.Round(p.Rate * 86400)
			for _, r := range p.Replicas {
				out.Bytes += r.Size
				out.vetoed = out.vetoed || c.Disks[r.Disk].DeletesEarly() && c.IsVetoed(&p)
			}
		}
		if h.Retention != forecast.Forever {
			seconds := math.Round(h.Retention.Seconds())
			out.Retention, out.Partition = &seconds, &h.Partition
			out.Broker, out.Dirs = &c.Disks[h.Disk].Broker, c.Disks[h.Disk].Dirs
		}
		out.Tier = describeTier(c, t, h.Tier)
		all = append(all, out)
	}
	return all
}

// IsGrowing reports whether the topic receives records that are not compacted, so that its forecast is meaningful.
func (t *Topic) IsGrowing() bool { return !t.source.Kept && t.BytesPerDay > 0 }

// RetentionText returns the retention as a rounded duration, or "forever".
func (t *Topic) RetentionText() string {
	if t.Retention == nil {
		return "forever"
	}
	return config.HumanDuration(t.history.Retention)
}

// Describe explains the forecast in a few lines of text.
func (t *Topic) Describe() string {
	lines := []string{t.describeForecast()}
	switch {
	case t.Tier != nil:
		lines = append(lines, t.describeTiers()...)
	case t.Protection != "":
		lines = append(lines, fmt.Sprintf("Disk pressure never shortens it (%s).", t.Protection))
	case t.vetoed:
		lines = append(lines, "Disk pressure never shortens its partitions that have a replica on a broker without early deletion.")
	}
	return strings.Join(slices.Concat(lines, t.pressure, describePaused(t.Paused), describeDeletions(t.Deletions)), "\n")
}

func (t *Topic) describeForecast() string {
	held := fmt.Sprintf("%s holds %s in %s", t.Topic, config.HumanBytes(t.Bytes), client.Plural(int64(t.Partitions), "partition"))
	if t.Tier != nil {
		held = fmt.Sprintf("%s holds %s on the disks and %s in the bucket, in %s", t.Topic, config.HumanBytes(t.Bytes),
			config.HumanBytes(t.Tier.Bytes), client.Plural(int64(t.Partitions), "partition"))
	}
	switch {
	case t.source.Kept:
		return held + ".\nIt is compacted: the last record of each key is retained indefinitely."
	case t.BytesPerDay == 0:
		return held + ".\nNo records are arriving, so retention cannot be forecast."
	}
	return fmt.Sprintf("%s, and receives %s per day.\n%s", held, config.HumanBytes(int64(t.BytesPerDay)), t.describeLimit())
}

// describeLimit explains which retention limit is reached first.
func (t *Topic) describeLimit() string {
	where := ""
	if t.Broker != nil {
		where = fmt.Sprintf("broker %d", *t.Broker)
	}
	last := "Records are retained for about " + t.RetentionText() + ": "
	switch t.history.Limit {
	case forecast.Time:
		return "Records are retained for " + t.RetentionText() + ": then retention.ms deletes them."
	case forecast.Size:
		return last + fmt.Sprintf("retention.bytes limits a partition to %s, which partition %d receives in that time.",
			config.HumanBytes(t.source.Bytes), *t.Partition)
	case forecast.Share:
		return last + fmt.Sprintf("%s limits its size on %s.", t.quotaConfigs(), where) + t.describeTimeRetention()
	case forecast.Full:
		return last + fmt.Sprintf("by then the disk of %s with %s reaches its ceiling, and new records displace the oldest ones.",
			where, strings.Join(t.Dirs, " and ")) + t.describeTimeRetention()
	}
	if t.source.IsTiered {
		return "Its records are never deleted."
	}
	return "Its records are never deleted: `jocko explain disk` shows when the disks will be full."
}

// quotaConfigs lists the configs that set the topic's disk quota.
func (t *Topic) quotaConfigs() string {
	var keys []string
	if t.source.Rules.TopicBytes >= 0 {
		keys = append(keys, "retention.topic.bytes="+fmt.Sprint(t.source.Rules.TopicBytes))
	}
	if t.source.Rules.Percent >= 0 {
		keys = append(keys, "retention.percent="+fmt.Sprint(t.source.Rules.Percent))
	}
	return strings.Join(keys, " with ")
}

// describeTimeRetention states how long retention.ms alone would keep the records.
func (t *Topic) describeTimeRetention() string {
	if t.source.Age < 0 {
		return ""
	}
	return "\nretention.ms would keep them for " + config.HumanDuration(t.source.Age) + "."
}

// Disk is a disk's usage forecast. It is also the JSON output.
type Disk struct {
	Broker  int32    `json:"broker"`
	Dirs    []string `json:"dirs"`
	Total   int64    `json:"total"`           // bytes
	Used    int64    `json:"used"`            // bytes used by all files
	Others  int64    `json:"others"`          // bytes used by files other than logs
	Ceiling int64    `json:"ceiling"`         // bytes in use above which records are deleted early or writes are rejected
	FullIn  *float64 `json:"full_in_seconds"` // null if it never fills up
	Holds   int64    `json:"holds"`           // bytes used in the steady state
	Missing int64    `json:"missing"`         // bytes that must be retained but will not fit
	// EvictionLimit is the bytes in use above which tiered topics evict records. It is 0 on a disk without any.
	EvictionLimit int64 `json:"eviction_limit,omitempty"`

	Free        int64   `json:"free"` // bytes, including the reserve
	UsedPercent float64 `json:"used_percent"`
	retention.DiskStatus

	source *forecast.Disk
	fill   forecast.DiskForecast
}

func describeDisks(c *forecast.Cluster, predicted forecast.Result) []Disk {
	all := []Disk{}
	for i := range c.Disks {
		d := &c.Disks[i]
		f := predicted.Disks[i]
		out := Disk{
			Broker: d.Broker, Dirs: d.Dirs, Total: d.Total, Used: f.Used, Others: d.Others,
			Ceiling: d.Limit(), Holds: f.FinalSize, Missing: f.Shortfall, source: d, fill: f,
			Free: max(d.Total-f.Used, 0), UsedPercent: math.Round(100 * float64(f.Used) / float64(max(d.Total, 1))),
			DiskStatus: d.Status,
		}
		if f.HasTiered {
			out.EvictionLimit = d.Others + d.EvictionLimit()
		}
		if f.FullIn != forecast.Forever {
			seconds := math.Round(f.FullIn.Seconds())
			out.FullIn = &seconds
		}
		all = append(all, out)
	}
	return all
}

// FullInText returns the time until the disk reaches its ceiling as a rounded duration, or "never".
func (d *Disk) FullInText() string {
	if d.FullIn == nil {
		return "never"
	}
	return config.HumanDuration(d.fill.FullIn)
}

// DescribeShortfall says that the disk is forecast to reject writes, or returns "" if it is not.
func (d *Disk) DescribeShortfall() string { return describeShortfall(d.source, d.fill) }

// Describe explains the forecast in a few lines of text.
func (d *Disk) Describe() string {
	lines := []string{
		fmt.Sprintf("Broker %d has %s on a disk of %s. %s are in use, %s of them by files other than logs.",
			d.Broker, strings.Join(d.Dirs, " and "), config.HumanBytes(d.Total), config.HumanBytes(d.Used), config.HumanBytes(d.Others)),
		fmt.Sprintf("It is %.0f%% full, with %s free.", d.UsedPercent, config.HumanBytes(d.Free)),
		fmt.Sprintf("Logs may fill it up to %s (log.retention.disk.usage.percent=%d).", config.HumanBytes(d.Ceiling), d.source.Ceiling),
	}
	if d.source.DeletesEarly() {
		lines = append(lines, fmt.Sprintf("A topic's fair share is %s: up to that size, it is not shortened for other topics.",
			config.HumanBytes(d.source.FairShareBytes())))
	}
	lines = append(lines, cmp.Or(describePressure(d.source), d.describeForecast()))
	if !d.source.DeletesEarly() && d.FullIn != nil || d.Cause == retention.Disabled {
		lines = append(lines, "To let new records displace the oldest ones instead, set the broker config "+
			config.LogRetentionDiskUsagePercent.Name+"=85.")
	}
	if d.fill.HasTiered {
		lines = append(lines, fmt.Sprintf("When more than %s is used, tiered topics evict their "+
			"oldest records from the disk, if those records are already in the bucket.",
			config.HumanBytes(d.EvictionLimit)))
	}
	return strings.Join(slices.Concat(lines, describePaused(d.Paused), describeDeletions(d.Deletions)), "\n")
}

func (d *Disk) describeForecast() string {
	when := "It is at that limit now"
	if d.fill.FullIn > 0 {
		when = "It will reach that limit in about " + config.HumanDuration(d.fill.FullIn)
	}
	switch {
	case d.FullIn == nil:
		return fmt.Sprintf("It will not reach that limit: at most %s will be in use.", config.HumanBytes(max(d.Holds, d.Used)))
	case !d.source.DeletesEarly():
		return when + ". Early deletion is off, so producers will be throttled, then rejected."
	case d.Missing > 0:
		return when + ". The records that cannot be deleted will not fit: their producers will be throttled, then rejected."
	}
	return when + ". From that point, new records displace the oldest ones."
}
