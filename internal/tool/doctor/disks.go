package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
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
	dirs, errs := queryBrokers(c, func(b broker) ([]client.LogDir, error) {
		return client.DescribeLogDirs(ctx, c.adm, []int32{b.id}, map[string][]int32{"": nil}) // no partitions
	})
	r.skipAll(errs)
	for _, d := range slices.Concat(dirs...) {
		if d.Error != "" {
			r.addFinding(Finding{
				ID: "log-dir-offline", Severity: Critical, Summary: fmt.Sprintf("%s of broker %d is offline", d.Dir, d.Broker),
				Evidence: []string{d.Error}, Fix: "Repair the disk, or remove it from log.dirs, and restart the broker.",
				Commands: []string{fmt.Sprintf("jocko broker safe-to-stop %d", d.Broker)},
			})
		}
	}
	model, err := c.model()
	if err != nil {
		return err
	}
	for i, f := range c.forecast().Disks {
		reportDisk(r, &model.Disks[i], f)
	}
	return nil
}

// reportDisk reports the most severe problem of a disk, if it has one.
func reportDisk(r *result, d *forecast.Disk, f forecast.DiskForecast) {
	name := fmt.Sprintf("the disk of %s on broker %d", strings.Join(d.Dirs, ", "), d.Broker)
	out := Finding{
		ID: "disk-filling", Severity: Warning,
		Evidence: []string{fmt.Sprintf("%s of %s are used, and the limit is %s", config.HumanBytes(f.Used),
			config.HumanBytes(d.Total), config.HumanBytes(d.Limit()))},
		Fix:      "Grow the disk, add a broker, or lower the retention of its largest topics, which the first command lists.",
		Commands: []string{fmt.Sprintf("jocko explain broker %d", d.Broker), "jocko config set topic TOPIC retention.bytes=SIZE"},
	}
	offerEarlyDeletion(&out, d)
	if s := d.Status; s.Cause != "" {
		out.Evidence = append(out.Evidence, strings.TrimSpace("cause: "+strings.ReplaceAll(string(s.Cause), "_", " ")+" "+s.CauseTopic))
	}
	for _, p := range d.Status.Paused {
		out.Evidence = append(out.Evidence, fmt.Sprintf("%s needs %s to catch up", client.PartitionName(p.Topic, p.Partition), config.HumanBytes(p.Needed)))
	}
	switch {
	case d.Status.Rejecting || f.Used >= d.Total:
		out.ID = "disk-full"
		out.Severity = Critical
		out.Summary = name + " is full and rejects writes"
	case d.Status.RejectingExempt:
		out.ID = "disk-full"
		out.Severity = Critical
		out.Summary = name + " is nearly full and rejects writes to topics that are exempt from early deletion"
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
	type status struct {
		corrupt     []client.CorruptLog
		quarantined []client.QuarantinedDir
	}
	statuses, errs := queryBrokers(c, func(b broker) (s status, err error) {
		s.corrupt, s.quarantined, err = client.DescribeRepairs(ctx, c.adm, b.id)
		return s, err
	})
	r.skipAll(errs)
	var all status
	for _, s := range statuses {
		all.corrupt = append(all.corrupt, s.corrupt...)
		all.quarantined = append(all.quarantined, s.quarantined...)
	}
	reportCorruption(c, r, all.corrupt)
	f := Finding{
		ID: "quarantined", Severity: Warning, Summary: "quarantined directories use space that retention does not free",
		Fix:      "Remove them. The command keeps a directory unless in-sync replicas have all of its records.",
		Commands: []string{"jocko quarantine list", "jocko quarantine remove --all"},
	}
	for _, q := range all.quarantined {
		f.Evidence = append(f.Evidence, fmt.Sprintf("broker %d: %s in %s, %s", q.Broker, q.Name, q.Dir, config.HumanBytes(q.Size)))
	}
	r.addFinding(f)
	return nil
}

// reportCorruption separates the replicas that brokers are repairing from those that need an operator. Only those with
// records that no copy has get the command for a salvage, which loses them.
func reportCorruption(c *cluster, r *result, logs []client.CorruptLog) {
	lost := Finding{
		ID: "replica-corrupt", Severity: Critical, Summary: "replicas are corrupt, and no other replica can repair them",
		Fix: "Check the disk. If you have no backup of the unreadable records, accept their loss and salvage the others.",
	}
	stuck := Finding{
		ID: "replica-repair-stuck", Severity: Critical, Summary: "corrupt replicas cannot be repaired yet",
		Fix: "Check the disk. Start the brokers or free the space that the evidence names; the repair then resumes. " +
			"If it names only copies that the repair cannot use, read them with `jocko dump-log`, and then run " +
			"`jocko partition recover --force`.",
		Commands: []string{"jocko cluster health", "jocko explain disk"},
	}
	repairing := Finding{
		ID: "replica-repairing", Severity: Warning, Summary: "corrupt replicas are being repaired",
		Fix:      "Check the disk. The brokers restore the records from other copies.",
		Commands: []string{"jocko partition list --under-replicated"},
	}
	for _, l := range logs {
		f := &repairing
		switch repairStateOf(c, &l) {
		case protocol.CorruptionStuck:
			f = &stuck
		case protocol.CorruptionLost:
			f = &lost
			f.Commands = append(f.Commands,
				formatCommand("partition recover", fmt.Sprint("--broker ", l.Broker), client.PartitionName(l.Topic, l.Partition)))
		}
		evidence := fmt.Sprintf("%s in %s on broker %d: %s", client.PartitionName(l.Topic, l.Partition), l.Dir, l.Broker, l.Reason)
		if l.RepairDetail != "" {
			evidence += "; " + l.RepairDetail
		}
		f.Evidence = append(f.Evidence, evidence)
	}
	r.addFinding(lost)
	r.addFinding(stuck)
	r.addFinding(repairing)
}

// repairStateOf returns the RepairState of a log. A broker that reports none rebuilds the replica from an in-sync one.
func repairStateOf(c *cluster, l *client.CorruptLog) int8 {
	if l.RepairState != 0 {
		return l.RepairState
	}
	for _, p := range c.partitions {
		if p.Topic != l.Topic || p.Partition != l.Partition {
			continue
		}
		if slices.ContainsFunc(p.isr, func(id int32) bool { return id != l.Broker }) {
			return protocol.CorruptionRepairing
		}
		if len(p.replicas) > 1 {
			return protocol.CorruptionStuck
		}
	}
	return protocol.CorruptionLost
}
