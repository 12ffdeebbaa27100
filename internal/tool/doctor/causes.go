package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// advice is what the doctor adds to a kind of root cause.
type advice struct {
	check string // the one that reports it
	id    string // of the finding, if that is not the kind
	// isOutage is set if the cause makes requests fail, and so explains the failure of other checks.
	isOutage bool
	fix      string
	show     string // a command that shows more
}

const (
	showBackup  = "jocko backup status"
	showHealth  = "jocko cluster health"
	showLagging = "jocko partition list --under-replicated"
	showMirrors = "jocko mirror status"
	showOffline = "jocko partition list --offline"
)

var adviceByKind = map[health.Kind]advice{
	health.NoController: {
		check: "quorum", isOutage: true, show: "jocko cluster recover --help",
		fix: "Start a majority of the voters. Only if they are permanently lost, recover the quorum from a surviving node.",
	},
	health.ControllerUnreachable: {check: "quorum", isOutage: true, fix: "Check the controller and the network between the nodes."},
	health.ControllerDown: {
		check: "quorum", show: "jocko cluster voters",
		fix: "Start the controller, and do not stop another until then. If it will not return, replace it or run jocko cluster remove.",
	},
	health.QuorumFragile: {
		check: "quorum", show: "jocko cluster voters",
		fix: "Start or replace the unhealthy voters, and do not stop another node until then.",
	},
	health.BrokerDown: {
		check: "brokers", isOutage: true,
		fix: "Start the broker with the volumes that it last used, and do not stop another until then. " +
			"If it will not return, replace it or move its replicas to other brokers.",
	},
	health.BrokerUnresponsive: {
		check: "brokers", isOutage: true, fix: "Check that the broker runs, and that the other brokers can reach it.",
	},
	health.MetadataStale:  {check: "brokers", fix: "Check the broker's log, its metadata disk and its connection to the controller."},
	health.LeaderIsolated: {check: "brokers", fix: "Restore the network between the broker and the others."},
	health.CertificateExpired: {
		check: "brokers", isOutage: true, show: "jocko security issue --help",
		fix: "Replace the certificate files; Jocko reloads them without a restart.",
	},
	health.ConnectionLimit: {
		check: "brokers", isOutage: true,
		fix: "Stop the clients that leak connections, or raise max.connections or the broker's limit on open files.",
	},
	health.ClientLimit:    {check: "brokers", fix: "Change the application or the broker config, as the evidence says."},
	health.OAuthKeysStale: {check: "brokers", fix: "Check the identity provider, and the brokers' route to sasl.oauthbearer.jwks.endpoint.url."},
	health.KeytabUnusable: {check: "brokers", fix: "Restore the keytab, and let the broker's user read it. The broker needs no restart."},
	health.LoginFailing: {
		check: "clients", show: "jocko user list",
		fix: "Correct the credentials or the security settings of the application at that address, or stop it. " +
			"The finding ends when the application has logged in, or has stopped trying.",
	},
	health.AccessDenied: {
		check: "clients", show: "jocko acl list",
		fix: "If the user should have that permission, grant it with `jocko acl create`, or remove the ACL that denies it. " +
			"An application that lacks DESCRIBE needs READ or WRITE, which include it. Otherwise correct or stop the application at that address.",
	},
	health.DeadLettersBlocked: {
		check: "brokers",
		fix: "Correct the queue as the evidence says, and the broker writes the dead letters. Until then, the group's delivery stops at its " +
			"lock limit. To discard the dead letters instead, unset the group's errors.deadletterqueue.topic.name.",
	},
	health.RetentionHeld: {
		check: "brokers", show: "jocko export",
		fix: "Raise the retention of each topic whose old records you need, and repeat any recent change that is missing. " +
			"Then end the wait as the evidence says, before the disks fill up.",
	},
	health.ClockAhead: {check: "brokers", fix: "Synchronize the clocks of all nodes. The broker needs no restart."},
	health.ClockUnconfirmed: {
		check: "brokers", fix: "Check the broker's clock. If the clock is right, as after a long stop, retention catches up by itself.",
	},
	health.InternalTopicMissing: {
		check: "partitions", fix: "Remove the cause that the evidence names. The topic is created when a client retries.",
	},
	health.DirOffline: {
		check: "disks", isOutage: true, show: "jocko log-dirs",
		fix: "Repair the disk, or remove it from log.dirs, and restart the broker.",
	},
	health.OutOfDescriptors: {
		check: "brokers", isOutage: true,
		fix: "Raise the broker's limit on open files (LimitNOFILE, or ulimit -n), or lower max.connections, and restart it.",
	},
	health.DirStalled: {check: "disks", isOutage: true, fix: "Check the disk. The broker resumes when its I/O completes."},
	health.DirSlow:    {check: "disks", fix: "Check the disk. Its replicas rejoin the ISR when its flushes are quick again."},
	health.FlushesDominate: {
		check: "disks",
		fix: "A write is acknowledged only once it is on disk. If that is too slow, use a faster disk, or set write.caching=true " +
			"on the topics that may lose their latest records in a power failure. If you have upgraded the cluster, " +
			"first run `jocko cluster upgrade`, which makes small writes faster.",
	},
	health.DiskFull: {
		check: "disks", show: "jocko explain disk", fix: "The disk rejects writes. " + relieveDisk,
	},
	health.DiskThrottled: {check: "disks", id: "disk-filling", show: "jocko explain disk", fix: relieveDisk},
	health.ReplicaCorrupt: {
		check: "corruption",
		fix:   "Unless the files were deleted by hand, check the disk. " + lastResort,
	},
	health.RepairStuck: {
		check: "corruption", show: "jocko explain disk",
		fix: "Start the brokers that the evidence names; the repair then resumes. If they are permanently lost, or it names " +
			"only copies that the repair cannot use, `jocko partition recover --force` continues without them.",
	},
	health.ReplicaRepairing: {
		check: "corruption", fix: "The brokers restore the records from other copies. Unless the files were deleted by hand, check the disk.",
	},
	health.MirrorSourceDown: {
		check: "mirrors", show: showMirrors,
		fix: "Repair what the evidence names: the source, the identity provider, or the mirror's credentials. " +
			"The mirror then resumes by itself. If the source is permanently lost, run `jocko mirror promote NAME --force`.",
	},
	health.MirrorLoginExpiring: {
		check: "mirrors", show: showMirrors,
		fix: "Repair the token endpoint, the KDC or the secret that the evidence names, before the mirror's present token or ticket expires.",
	},
	health.MirrorIncomplete: {
		check: "mirrors", show: showMirrors,
		fix: "Fix the problem that the evidence names. Meanwhile, the mirror keeps copying everything that the problem does not affect.",
	},
	health.MirrorLagging: {
		check: "mirrors", show: showMirrors,
		fix: "Raise the mirror's --rate-limit, the quota of the mirror's user in the source, or the bandwidth between the clusters.",
	},
	health.MirrorPaused: {
		check: "mirrors", show: showMirrors,
		fix: "Run `jocko mirror resume NAME` before the source deletes records that are not copied yet.",
	},
	health.MirrorSkipped: {
		check: "mirrors", show: showMirrors,
		fix: "Those records are lost: neither cluster has them. `jocko mirror dismiss NAME` removes this notice.",
	},
	health.BackupFailing: {
		check: "brokers", show: showBackup,
		fix: "Fix the problem that the evidence names, and the backup catches up by itself. " +
			"Every node needs the same remote.storage.url, and credentials for that bucket. " +
			"If the cluster was cloned or restored from an offline backup, or the bucket was emptied, run `jocko backup reset`.",
	},
	health.TierUploadFailing: {
		check: "brokers", show: showBackup,
		fix: "Fix the problem that the evidence names. Until uploads work again, " +
			"tiered topics keep all new records on the brokers' disks for their whole retention, so the disks may fill up.",
	},
	health.TierUnreadable: {
		check: "brokers", show: showBackup,
		fix: "Make the bucket reachable, correct its URL, or put back the object that the evidence names. Consumers then continue. " +
			"If an object is lost permanently, `jocko backup accept-loss TOPIC` lets consumers skip that object's records.",
	},
	health.RestoreFailing: {
		check: "brokers", show: showBackup,
		fix: "Fix the problem that the evidence names, and the restore continues by itself. If an object is lost, " +
			"repeat `jocko backup restore` with --accept-loss. Or stop the restore with --cancel, and restore an earlier checkpoint with --at.",
	},
	health.DeclaredNotApplied: {
		check: "brokers",
		fix: "Fix the problem that the evidence names. If the mistake is in apply.file or " +
			"KAFKA_CREATE_TOPICS, correct it and restart the brokers one at a time.",
	},
	health.DeclaredDiffers: {
		check: "brokers", show: "jocko apply --help",
		fix: "Update the brokers' apply.file to match the cluster, or run `jocko apply` with that file to make the " +
			"cluster match the file. A restart applies only the values that have changed in the file.",
	},
	health.RecordsLost: {
		check: "corruption", show: "jocko records trim --help",
		fix: "The partitions continue with their remaining records. To free space, trim topics or lower their retention instead.",
	},
	health.ReplicaUnavailable: {
		check: "partitions", isOutage: true,
		fix: "Restart the broker with the volumes and partition directories that it last used. " + lastResort,
	},
	health.NoEligibleLeader: {
		check: "partitions", isOutage: true, show: showOffline,
		fix: "Restart the partitions' brokers with the volumes that they last used. " + lastResort,
	},
	health.CoordinatorFailed: {check: "partitions", isOutage: true, fix: "Check the broker's log for why the coordinator does not load."},
	health.ReplicaSlow:       {check: "partitions", fix: "Check the broker's disk and its network to the leaders."},
	health.ReplicaLagging: {
		check: "partitions", show: showLagging,
		fix: "Wait for the broker to catch up, or check its disk and network. Do not stop another broker until then.",
	},
}

const (
	relieveDisk = "Grow the disk, add a broker, or lower the retention of its largest topics."
	lastResort  = "If the records cannot be restored, `jocko partition recover` continues without them. Its --dry-run lists what is lost."
)

// storageFixes holds the remedies for errors of a file system. A health report has only their text.
var storageFixes = []struct {
	pattern *regexp.Regexp
	fix     string
}{
	{
		regexp.MustCompile(`permission denied|operation not permitted|Access is denied`),
		"Check that the volume is mounted. " +
			"Give the broker's user read and write access to the files that the evidence names, and restart the broker.",
	},
	{
		regexp.MustCompile(`read-only file system`),
		"Mount the volume read-write, and restart the broker. If the kernel has made it read-only, check the disk first. " +
			"Under systemd, list the volume in the unit's `ReadWritePaths=`.",
	},
	{
		regexp.MustCompile(`no space|free space|quota exceeded`),
		"Free some space, for example with `jocko records trim`, or grow the disk. Then restart the broker if a log directory is offline.",
	},
	{
		regexp.MustCompile(`dangling symlink|not a directory|is offline: .*no such file`),
		"Mount the volume or put back the path that the evidence names, and restart the broker.",
	},
	{
		regexp.MustCompile(`was removed while`),
		"Put the directory back if you can, and restart the broker. Without it or another replica, then run `jocko partition recover`.",
	},
	{regexp.MustCompile(`written by a (newer version|development build)`), "Start the version of Jocko that has last used these files."},
}

// findStorageFix returns the remedy for the error of all subjects of a storage fault, or "" if none applies.
func findStorageFix(cause *health.Cause) string {
	kinds := []health.Kind{health.DirOffline, health.ReplicaUnavailable, health.ReplicaCorrupt, health.RepairStuck}
	if !slices.Contains(kinds, cause.Kind) || len(cause.Subjects) == 0 {
		return ""
	}
	for _, known := range storageFixes {
		if !slices.ContainsFunc(cause.Subjects, func(s health.Subject) bool { return !known.pattern.MatchString(s.Detail) }) {
			return known.fix
		}
	}
	return ""
}

// adviceFor returns the advice for a kind, which may be one of a later version.
func adviceFor(kind health.Kind) advice {
	if a, known := adviceByKind[kind]; known {
		return a
	}
	return advice{check: "brokers", fix: "Run the doctor of the brokers' version."}
}

var severityByStatus = map[health.Status]Severity{health.Critical: Critical, health.Degraded: Warning, health.Healthy: Info}

var symptomIDs = map[health.Condition]string{
	health.UnderMinISR: "partitions-under-min-isr", health.UnderReplicated: "partitions-under-replicated",
}

// reportCauses adds the root causes in the health report that belong to r's check. It fails if there is no report.
func reportCauses(ctx context.Context, c *cluster, r *result) error {
	if c.healthErr != nil {
		return c.healthErr
	}
	for i := range c.health.Causes {
		cause := &c.health.Causes[i]
		check := adviceFor(cause.Kind).check
		if slices.Contains(c.opt.Skip, check) && len(cause.Symptoms) > 0 { // excluding a cause must not hide its partitions
			check = "partitions"
		}
		if check == r.check {
			f := describeCause(cause)
			if f.Severity != Info {
				f.rank = i - len(c.health.Causes)
			}
			c.addCommands(ctx, &f, cause)
			r.addFinding(f)
		}
	}
	return nil
}

func describeCause(cause *health.Cause) Finding {
	a := adviceFor(cause.Kind)
	f := Finding{
		ID: cmp.Or(a.id, string(cause.Kind)), Severity: cmp.Or(severityByStatus[cause.Status], Unknown),
		Summary: cause.Summary, Fix: cmp.Or(findStorageFix(cause), a.fix), isOutage: a.isOutage, omitted: cause.Faults - len(cause.Subjects),
	}
	for _, s := range cause.Subjects {
		subject := Subject{Dir: s.Dir}
		if s.Broker != health.None && !s.IsController {
			subject.Broker = &s.Broker
		}
		if s.Partition != nil {
			subject.Topic = s.Partition.Topic
			subject.Partition = &s.Partition.Partition
		}
		f.addEvidence(subject, s.String())
	}
	if len(f.Evidence) == 0 { // a root cause is reported even without subjects
		f.addEvidence(Subject{}, cause.Summary)
	}
	for _, s := range cause.Symptoms {
		symptom := Symptom{ID: cmp.Or(symptomIDs[s.Condition], "partitions-"+string(s.Condition)), Summary: s.String()}
		for _, p := range s.Partitions[:min(len(s.Partitions), maxItems)] {
			symptom.Subjects = append(symptom.Subjects, partitionSubject(p.Topic, p.Partition))
		}
		f.Symptoms = append(f.Symptoms, symptom)
	}
	f.show(cmp.Or(a.show, showHealth))
	return f
}

// addCommands adds the commands that resolve a cause, for the kinds that have any.
func (c *cluster) addCommands(ctx context.Context, f *Finding, cause *health.Cause) {
	switch cause.Kind {
	case health.ControllerDown:
		c.addVoterSymptom(f)
	case health.BrokerDown:
		if slices.ContainsFunc(c.health.VotersDown, c.health.IsBroker) {
			c.addVoterSymptom(f)
		}
		for _, s := range cause.Subjects {
			op := balance.Operation{Kind: balance.Decommission, Broker: s.Broker}
			c.suggestOperation(ctx, f, IfPermanent, fmt.Sprint("jocko broker decommission ", s.Broker), op)
		}
	case health.RecordsLost:
		if slices.ContainsFunc(f.Subjects, func(s Subject) bool { return client.IsInternalTopic(s.Topic) }) {
			f.Fix = "An internal topic has lost records, so groups may have lost their committed offsets: check them. " + f.Fix
			f.show("jocko group list")
		}
	case health.DiskFull, health.DiskThrottled:
		c.explainDisk(f, cause.Subjects)
	case health.ReplicaCorrupt, health.ReplicaUnavailable, health.NoEligibleLeader:
		if findStorageFix(cause) != "" { // no record needs to be given up
			return
		}
		for _, topic := range listLostTopics(cause) {
			c.suggestRepair(f, LosesData, "partition recover", "", topicArgument(topic), func() error { return c.checkRecovery(ctx, topic) })
		}
	}
}

// listLostTopics returns the topics in which a cause has left a partition corrupt or offline.
func listLostTopics(cause *health.Cause) (topics []string) {
	for _, s := range cause.Subjects {
		if cause.Kind == health.ReplicaCorrupt && s.Partition != nil {
			topics = append(topics, s.Partition.Topic)
		}
	}
	for _, s := range cause.Symptoms {
		for _, p := range s.Partitions {
			if s.Condition == health.Offline {
				topics = append(topics, p.Topic)
			}
		}
	}
	slices.SortFunc(topics, health.CompareTopics)
	return slices.Compact(topics)
}

// checkRecovery dry-runs the recovery of a topic.
func (c *cluster) checkRecovery(ctx context.Context, topic string) error {
	var partitions []client.PartitionState
	for i := range c.partitions {
		if c.partitions[i].Topic == topic {
			partitions = append(partitions, c.partitions[i].state())
		}
	}
	recovery, err := client.PlanRecovery(ctx, c.adm, partitions, client.RecoveryOptions{})
	if err != nil {
		return err
	}
	for i := range recovery.Partitions {
		for _, s := range recovery.Partitions[i].Replicas {
			if s.IsNeeded() && c.hasFullDisk(s.Broker) { // the dry run writes nothing, so it has passed
				return fmt.Errorf("free some space on broker %d first, because the log must be rewritten", s.Broker)
			}
		}
	}
	if recovery.CountDue() == 0 {
		return cmp.Or(recovery.Err(), errors.New("no replica is corrupt, and every partition has a leader"))
	}
	return recovery.Err()
}

func (c *cluster) hasFullDisk(broker int32) bool {
	full := c.health.Find(health.DiskFull)
	return full != nil && slices.ContainsFunc(full.Subjects, func(s health.Subject) bool { return s.Broker == broker })
}

// addVoterSymptom adds the effect of the brokers that are down on a quorum that still has a leader.
func (c *cluster) addVoterSymptom(f *Finding) {
	h := c.health
	if len(h.VotersDown) == 0 || h.Controller == health.None {
		return
	}
	spare := len(h.Voters) - len(h.VotersDown) - (len(h.Voters)/2 + 1)
	f.Symptoms = append(f.Symptoms, Symptom{
		ID: "quorum-fragile", Summary: "the metadata quorum tolerates " + client.Plural(int64(max(spare, 0)), "more failure"),
	})
}

// checkElections dry-runs preferred elections, and returns the first failure.
func (c *cluster) checkElections(ctx context.Context, partitions []client.PartitionState) error {
	for _, p := range partitions {
		if c.health != nil && c.hasFullDisk(p.Replicas[0]) { // the dry run does not know that
			return fmt.Errorf("a disk of broker %d is full", p.Replicas[0])
		}
	}
	elections, err := client.ElectLeaders(ctx, c.adm, partitions, false, true)
	for _, e := range elections {
		if e.Error != "" {
			return errors.New(e.Error)
		}
	}
	return err
}
