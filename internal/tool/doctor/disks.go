package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/storage/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// diskNotice is how long before a disk is expected to fill it is reported.
	diskNotice = 24 * time.Hour
	// diskFullPercent is the usage at which a disk without early deletion is reported, whatever its growth.
	diskFullPercent = 90
	// diskEmptyPercent is the usage below which the growth of a disk is no warning yet. It may be a single import.
	diskEmptyPercent = 5
	// rateWindow is the period in which the current produce rate is measured.
	rateWindow = time.Minute
)

// checkDisks reports log directories that have failed, and disks that are full or filling.
func checkDisks(ctx context.Context, c *cluster, r *result) error {
	if c.limited != nil {
		return c.limited
	}
	r.skip(reportCauses(ctx, c, r))
	reported := slices.Clone(r.findings)
	model, err := c.model()
	if model == nil {
		return err
	}
	disks := c.forecast().Disks
	if slices.ContainsFunc(disks, func(f forecast.DiskForecast) bool { return f.FullIn > 0 && f.FullIn < diskNotice }) {
		disks = c.limitToCurrentRates(ctx, model).Forecast().Disks
	}
	for i, f := range disks {
		d := &model.Disks[i]
		isReported := slices.ContainsFunc(reported, func(f Finding) bool {
			return slices.ContainsFunc(f.Subjects, func(s Subject) bool {
				return s.Broker != nil && *s.Broker == d.Broker && slices.Contains(d.Dirs, s.Dir)
			})
		})
		if !isReported {
			reportFillingDisk(r, d, f)
		}
	}
	return err
}

// limitToCurrentRates returns a copy of a model, whose rates are averages, in which no partition is written faster than
// in the last rateWindow. A partition whose offsets are unavailable keeps its rate.
func (c *cluster) limitToCurrentRates(ctx context.Context, model *client.ClusterModel) *client.ClusterModel {
	isTiered := make(map[string]bool) // these fill no disk
	for i := range model.Topics {
		isTiered[model.Topics[i].Name] = model.Topics[i].IsTiered
	}
	var online []position
	c.onlinePartitions().Each(func(topic string, partition int32) {
		if !isTiered[topic] {
			online = append(online, position{TopicPartition: protocol.TopicPartition{Topic: topic, Partition: partition}})
		}
	})
	offsetsAt := func(timestamp int64) map[protocol.TopicPartition]int64 {
		offsets, _ := listOffsets(ctx, c, online, client.At(timestamp))
		return offsets
	}
	starts := offsetsAt(client.AtEarliest)
	recent := offsetsAt(c.now.Add(-rateWindow).UnixMilli())
	ends := offsetsAt(client.AtLatest)
	model = model.Copy()
	for i := range model.Topics {
		t := &model.Topics[i]
		for index := range t.Partitions {
			p, tp := &t.Partitions[index], protocol.TopicPartition{Topic: t.Name, Partition: int32(index)}
			switch from, known := recent[tp]; {
			case from < 0: // no record is recent
				p.Rate = 0
			case known && ends[tp] > starts[tp]:
				bytes := float64(p.Size()) * float64(ends[tp]-from) / float64(ends[tp]-starts[tp])
				p.Rate = min(p.Rate, bytes/rateWindow.Seconds())
			}
		}
	}
	return model
}

// explainDisk adds what would relieve the first of the disks in subjects to a finding from the health report.
func (c *cluster) explainDisk(f *Finding, subjects []health.Subject) {
	model, _ := c.model() // checkDisks reports the error
	if model == nil || len(subjects) == 0 {
		return
	}
	for i := range model.Disks {
		if d := &model.Disks[i]; d.Broker == subjects[0].Broker && slices.Contains(d.Dirs, subjects[0].Dir) {
			f.Fix = strings.Replace(f.Fix, relieveDisk, describeRelief(d), 1)
		}
	}
}

// reportFillingDisk reports a disk that still accepts writes, if it will soon be full.
func reportFillingDisk(r *result, d *forecast.Disk, f forecast.DiskForecast) {
	name := fmt.Sprintf("the disk of %s on broker %d", strings.Join(d.Dirs, ", "), d.Broker)
	out := Finding{ID: "disk-filling", Severity: Warning, Fix: describeRelief(d)}
	disk := Subject{Broker: &d.Broker, Dir: d.Dirs[0]}
	out.addEvidence(disk, fmt.Sprintf("%s of %s are used, and the limit is %s", config.HumanBytes(f.Used),
		config.HumanBytes(d.Total), config.HumanBytes(d.Limit())))
	out.show(fmt.Sprintf("jocko explain broker %d", d.Broker))
	if s := d.Status; s.Cause != "" {
		out.addEvidence(disk, s.DescribeCause())
	}
	for _, p := range d.Status.Paused {
		out.addEvidence(partitionSubject(p.Topic, p.Partition),
			fmt.Sprintf("%s needs %s to catch up", client.PartitionName(p.Topic, p.Partition), config.HumanBytes(p.Needed)))
	}
	// Early deletion is meant to hold a disk at its ceiling. It catches up with the newest records by itself.
	isManaged := d.DeletesEarly() && (d.Status.Cause == "" || d.Status.Cause == retention.NewestRecords)
	switch {
	case !d.DeletesEarly() && (d.Status.Throttle > 0 || f.FullIn == 0):
		out.Summary = name + " is nearly full, so producers are throttled"
	case len(d.Status.Paused) > 0:
		out.Summary = name + " has no space for replicas that are catching up"
	case f.FullIn == 0 && !isManaged:
		out.Summary = name + " is above its ceiling, and early deletion cannot free the space"
	case f.FullIn < diskNotice && isManaged && (f.Shortfall == 0 || f.FullIn == 0):
		out.Severity = Info
		out.Summary = name + " is at its ceiling or soon will be, so new records displace the oldest ones"
		out.Fix = "That is what " + config.LogRetentionDiskUsagePercent.Name + " asks for. To keep more, grow the disk or add a broker."
	case f.FullIn < diskNotice:
		out.Summary = fmt.Sprintf("%s reaches its limit in about %s at the current produce rate", name, config.HumanDuration(f.FullIn))
		if f.Used < d.Total/100*diskEmptyPercent {
			out.Severity = Info
		}
	case !d.DeletesEarly() && f.Used >= d.Total/100*diskFullPercent:
		out.Summary = fmt.Sprintf("%s is more than %d%% full", name, diskFullPercent)
	default:
		return
	}
	r.addFinding(out)
}

const tierInstead = " To keep old records in a bucket instead, use tiered storage (remote.storage.enable)."

// describeRelief says what frees space on a disk, given what uses it. It names configs but no command, because the operator
// must decide whether records may be lost.
func describeRelief(d *forecast.Disk) string {
	isJocko := d.Status.FairSharePercent > 0 || d.Reserve > 0 // Apache Kafka reports neither
	switch cause := d.Status.Cause; {
	case cause == retention.Inodes:
		return "Delete small files from its file system, or raise segment.bytes and segment.ms so that topics need fewer."
	case cause == retention.OtherFiles, cause == "" && d.Others > d.Total/4*3:
		return "Delete or move the files on it that are not the broker's, or grow the disk."
	case cause == retention.OpenTransaction:
		return "End the open transaction in topic " + d.Status.CauseTopic + ", which `jocko txn list` shows."
	case cause == retention.PendingUpload:
		return "Fix the uploads of tiered topic " + d.Status.CauseTopic + ": check the bucket with `jocko backup " +
			"status`, and check the controller and the bandwidth to the bucket. Growing the disk gains time."
	case cause == retention.ProtectedTopic && d.Status.Protection == retention.Tiered:
		return "Set remote.log.copy.disable=false on topic " + d.Status.CauseTopic + ", so that its old records leave the disk again, or grow the disk."
	case cause == retention.ProtectedTopic && (d.Status.Protection == retention.InfiniteRetention || d.Status.Protection == retention.LongRetention):
		return relieveDisk + tierInstead
	case cause == retention.MinRetention:
		return "Lower retention.min.ms or retention.min.bytes of topic " + d.Status.CauseTopic + ", or grow the disk."
	case cause == retention.NewReplicas:
		return "Cancel the moves to this broker, which `jocko cluster moves` shows, or grow the disk."
	case cause == retention.FairShares:
		return relieveDisk + " To let topics within their fair share be shortened for others, lower the broker config " +
			config.LogRetentionDiskFairSharePercent.Name + "."
	case cause == retention.DisabledOnReplica, isJocko && !d.DeletesEarly():
		return relieveDisk + " To let new records displace the oldest ones before their retention ends, set " +
			config.LogRetentionDiskUsagePercent.Name + "=85 on all brokers." + tierInstead
	}
	return relieveDisk
}

// checkCorruption reports the corrupt replicas and quarantined directories that Jocko brokers know of.
func checkCorruption(ctx context.Context, c *cluster, r *result) error {
	r.skip(reportCauses(ctx, c, r))
	dirs, err := client.ListQuarantined(ctx, c.adm, nil)
	f := Finding{
		ID: "quarantined", Severity: Warning, Summary: "quarantined directories use space that retention does not free",
		Fix: "Remove them. The command keeps a directory unless in-sync replicas have all of its records.",
	}
	f.show("jocko quarantine list")
	if !slices.ContainsFunc(dirs, func(q client.QuarantinedDir) bool { return !q.Retired }) { // as after any move
		f.Severity = Info
		f.Fix = "Their brokers remove them once the in-sync replicas have confirmed all of their records."
	}
	for _, q := range dirs {
		f.addEvidence(Subject{Broker: &q.Broker, Dir: q.Dir}, fmt.Sprintf("broker %d: %s in %s, %s", q.Broker, q.Name, q.Dir, config.HumanBytes(q.Size)))
		if q.Retired {
			continue
		}
		c.suggestRepair(&f, Fixes, "quarantine remove", fmt.Sprint("--broker ", q.Broker), q.Name, func() error {
			_, err := client.PlanRemoval(ctx, c.adm, &q, false)
			return err
		})
	}
	r.addFinding(f)
	return err
}
