package explain

import (
	"fmt"
	"math"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
)

// Tier is the forecast of where a tiered topic's records are. It is also the JSON output.
type Tier struct {
	Bytes          int64    `json:"bytes"`         // in the bucket
	Holds          *int64   `json:"holds"`         // bytes in the bucket in the steady state; null if it grows without limit
	LocalRetention *float64 `json:"local_seconds"` // how long records stay on the disks; null if they are not evicted
	EvictedBy      string   `json:"evicted_by"`    // none, time, size, share or disk
	Broker         *int32   `json:"broker"`        // that evicts first
}

func describeTier(c *forecast.Cluster, t *forecast.Topic, f *forecast.TierForecast) *Tier {
	if f == nil {
		return nil
	}
	out := &Tier{EvictedBy: f.Local.Limit.String()}
	for _, p := range t.Partitions {
		out.Bytes += p.TieredBytes
	}
	if f.Bytes >= 0 {
		out.Holds = &f.Bytes
	}
	if f.Local.Limit != forecast.None {
		out.LocalRetention = new(math.Round(f.Local.Retention.Seconds()))
		out.Broker = &c.Disks[f.Local.Disk].Broker
	}
	return out
}

// describeTiers explains how long a tiered topic's records stay on the disks, and how much the bucket will hold.
func (t *Topic) describeTiers() (lines []string) {
	if !t.source.IsTiered {
		lines = append(lines, "No more records are evicted from the disks, because remote.log.copy.disable is true.")
	} else if t.IsGrowing() {
		lines = append(lines, t.describeEviction())
	}
	switch {
	case !t.IsGrowing():
	case t.Tier.Holds == nil:
		lines = append(lines, "The bucket grows without limit.")
	default:
		lines = append(lines, fmt.Sprintf("The bucket will hold about %s of this topic.", config.HumanBytes(*t.Tier.Holds)))
	}
	return lines
}

func (t *Topic) describeEviction() string {
	local := t.history.Tier.Local
	var cause string
	switch local.Limit {
	case forecast.None:
		return "Records stay on the disks for as long as the topic keeps them."
	case forecast.Time:
		cause = "then local.retention.ms evicts them"
	case forecast.Size:
		cause = "local.retention.bytes limits a replica to " + config.HumanBytes(t.source.LocalBytes)
	case forecast.Share:
		cause = fmt.Sprintf("%s limits the topic's size on broker %d", t.quotaConfigs(), *t.Tier.Broker)
	case forecast.Full:
		cause = fmt.Sprintf("then broker %d evicts them to free space", *t.Tier.Broker)
	}
	return fmt.Sprintf("Records stay on the disks for about %s: %s.", config.HumanDuration(local.Retention), cause)
}
