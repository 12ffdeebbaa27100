package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/retention"
	"github.com/travisjeffery/jocko/internal/retention/forecast"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// diskNotice is how long before a disk is expected to fill it is reported.
	diskNotice = 24 * time.Hour
	// diskFullPercent is the usage at which a disk without early deletion is reported, whatever its growth.
	diskFullPercent = 90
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
	for i, f := range c.forecast().Disks {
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

// explainDisk adds what would relieve the first of the disks in subjects to a finding from the health report.
func (c *cluster) explainDisk(f *Finding, subjects []health.Subject) {
	model, _ := c.model() // checkDisks reports the error
	if model == nil || len(subjects) == 0 {
		return
	}
	for i := range model.Disks {
		if d := &model.Disks[i]; d.Broker == subjects[0].Broker && slices.Contains(d.Dirs, subjects[0].Dir) {
			offerEarlyDeletion(f, d)
		}
	}
}

// reportFillingDisk reports a disk that still accepts writes, if it will soon be full.
func reportFillingDisk(r *result, d *forecast.Disk, f forecast.DiskForecast) {
	name := fmt.Sprintf("the disk of %s on broker %d", strings.Join(d.Dirs, ", "), d.Broker)
	out := Finding{ID: "disk-filling", Severity: Warning, Fix: relieveDisk}
	disk := Subject{Broker: &d.Broker, Dir: d.Dirs[0]}
	out.addEvidence(disk, fmt.Sprintf("%s of %s are used, and the limit is %s", config.HumanBytes(f.Used),
		config.HumanBytes(d.Total), config.HumanBytes(d.Limit())))
	out.show(fmt.Sprintf("jocko explain broker %d", d.Broker))
	offerEarlyDeletion(&out, d)
	if s := d.Status; s.Cause != "" {
		out.addEvidence(disk, strings.TrimSpace("cause: "+strings.ReplaceAll(string(s.Cause), "_", " ")+" "+s.CauseTopic))
	}
	for _, p := range d.Status.Paused {
		out.addEvidence(partitionSubject(p.Topic, p.Partition),
			fmt.Sprintf("%s needs %s to catch up", client.PartitionName(p.Topic, p.Partition), config.HumanBytes(p.Needed)))
	}
	switch {
	case !d.DeletesEarly() && (d.Status.Throttle > 0 || f.FullIn == 0):
		out.Summary = name + " is nearly full, so producers are throttled"
	case f.FullIn == 0:
		out.Summary = name + " is at its limit, so new records displace old ones or are throttled"
	case f.FullIn < diskNotice:
		out.Summary = fmt.Sprintf("%s reaches its limit in about %v at the current produce rate", name, max(f.FullIn.Round(time.Minute), time.Minute))
	case len(d.Status.Paused) > 0:
		out.Summary = name + " has no space for replicas that are catching up"
	case !d.DeletesEarly() && f.Used >= d.Total/100*diskFullPercent:
		out.Summary = fmt.Sprintf("%s is more than %d%% full", name, diskFullPercent)
	default:
		return
	}
	r.addFinding(out)
}

// offerEarlyDeletion adds the broker config that would let early deletion relieve a disk, if there is one. It does not
// add a command, because the operator must decide whether records may be lost.
func offerEarlyDeletion(f *Finding, d *forecast.Disk) {
	isJocko := d.Status.FairSharePercent > 0 || d.Reserve > 0 // Apache Kafka reports neither
	switch cause := d.Status.Cause; {
	case cause == retention.FairShares:
		f.Fix += " To let topics within their fair share be shortened for others, lower the broker config " +
			config.LogRetentionDiskFairSharePercent.Name + "."
	case cause == retention.DisabledOnReplica, isJocko && !d.DeletesEarly():
		f.Fix += " To let new records displace the oldest ones before their retention ends, set " +
			config.LogRetentionDiskUsagePercent.Name + "=85 on all brokers."
	}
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
	for _, q := range dirs {
		f.addEvidence(Subject{Broker: &q.Broker, Dir: q.Dir}, fmt.Sprintf("broker %d: %s in %s, %s", q.Broker, q.Name, q.Dir, config.HumanBytes(q.Size)))
		c.suggestRepair(&f, Fixes, "quarantine remove", q.Broker, q.Name, func() error {
			_, err := client.PlanRemoval(ctx, c.adm, &q, false)
			return err
		})
	}
	r.addFinding(f)
	return err
}
