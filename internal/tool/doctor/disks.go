package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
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
	if s := d.Status; s.Cause != "" {
		out.Evidence = append(out.Evidence, strings.TrimSpace("cause: "+strings.ReplaceAll(string(s.Cause), "_", " ")+" "+s.CauseTopic))
	}
	for _, p := range d.Status.Paused {
		out.Evidence = append(out.Evidence, fmt.Sprintf("%s:%d needs %s to catch up", p.Topic, p.Partition, config.HumanBytes(p.Needed)))
	}
	switch {
	case d.Status.Rejecting || f.Used >= d.Total:
		out.ID = "disk-full"
		out.Severity = Critical
		out.Summary = name + " is full and rejects writes"
	case f.FullIn == 0:
		out.Summary = name + " is at its limit, so new records displace old ones or are throttled"
	case f.FullIn < diskNotice:
		out.Summary = fmt.Sprintf("%s reaches its limit in about %v at the current produce rate", name, max(f.FullIn.Round(time.Minute), time.Minute))
	case len(d.Status.Paused) > 0:
		out.Summary = name + " has no space for replicas that are catching up"
	case d.Ceiling == 100 && f.Used >= d.Total/100*diskFullPercent: // a ceiling of 100 % disables early deletion
		out.Summary = fmt.Sprintf("%s is more than %d%% full", name, diskFullPercent)
	default:
		return
	}
	r.addFinding(out)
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
		Fix:      "Remove them once their partitions are healthy and you do not need their records.",
		Commands: []string{"jocko quarantine list", "jocko quarantine remove --all"},
	}
	for _, q := range all.quarantined {
		f.Evidence = append(f.Evidence, fmt.Sprintf("broker %d: %s in %s, %s", q.Broker, q.Name, q.Dir, config.HumanBytes(q.Size)))
	}
	r.addFinding(f)
	return nil
}

// reportCorruption separates the replicas that will be rebuilt from another in-sync replica from those that need an
// operator. Only the latter get the command for a salvage, which loses records.
func reportCorruption(c *cluster, r *result, logs []client.CorruptLog) {
	sole := Finding{
		ID: "replica-corrupt", Severity: Critical, Summary: "replicas are corrupt, and no other replica is in sync",
		Fix: "Check the disk. Start the partition's other brokers if it has any; otherwise salvage the valid records.",
	}
	rebuilt := Finding{
		ID: "replica-rebuilding", Severity: Warning, Summary: "corrupt replicas are waiting to be rebuilt",
		Fix:      "Check the disk. The rebuild starts when enough other replicas are in sync.",
		Commands: []string{"jocko partition list --under-replicated"},
	}
	for _, l := range logs {
		f := &sole
		if slices.ContainsFunc(c.partitions, func(p partition) bool {
			return p.Topic == l.Topic && p.Partition == l.Partition &&
				slices.ContainsFunc(p.isr, func(id int32) bool { return id != l.Broker })
		}) {
			f = &rebuilt
		} else {
			f.Commands = append(f.Commands,
				formatCommand("partition recover", fmt.Sprint("--broker ", l.Broker), fmt.Sprintf("%s:%d", l.Topic, l.Partition)))
		}
		f.Evidence = append(f.Evidence, fmt.Sprintf("%s:%d in %s on broker %d: %s", l.Topic, l.Partition, l.Dir, l.Broker, l.Reason))
	}
	r.addFinding(sole)
	r.addFinding(rebuilt)
}
