package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/balance"
	"github.com/travisjeffery/jocko/internal/health"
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
	showHealth  = "jocko cluster health"
	showLagging = "jocko partition list --under-replicated"
	showOffline = "jocko partition list --offline"
)

var adviceByKind = map[health.Kind]advice{
	health.NoController: {
		check: "quorum", isOutage: true, show: "jocko cluster recover --help",
		fix: "Start a majority of the voters. Only if they are permanently lost, recover the quorum from a surviving node.",
	},
	health.ControllerUnreachable: {check: "quorum", isOutage: true, fix: "Check the controller and the network between the nodes."},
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
	health.BrokerOutdated: {check: "brokers", fix: "Finish the upgrade."},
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
	health.DiskFull: {
		check: "disks", show: "jocko explain disk", fix: "The disk rejects writes. " + relieveDisk,
	},
	health.DiskThrottled: {check: "disks", id: "disk-filling", show: "jocko explain disk", fix: relieveDisk},
	health.ReplicaCorrupt: {
		check: "corruption",
		fix:   "Check the disk. If you have no backup of the unreadable records, accept their loss and salvage the others.",
	},
	health.RepairStuck: {
		check: "corruption", show: "jocko explain disk",
		fix: "Check the disk. Start the brokers or free the space that the evidence names; the repair then resumes. " +
			"If it names only copies that the repair cannot use, read them with `jocko dump-log`, and then run " +
			"`jocko partition recover --force`.",
	},
	health.ReplicaRepairing: {check: "corruption", fix: "Check the disk. The brokers restore the records from other copies."},
	health.ReplicaUnavailable: {
		check: "partitions", isOutage: true,
		fix: "Check the broker's log, and restart it with the volumes and partition directories that it last used. " + lastResort,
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
	lastResort  = "If those are permanently lost, an unclean election resumes from another replica, and loses the records that it lacks."
)

// adviceFor returns the advice for a kind, which may be one of a later version.
func adviceFor(kind health.Kind) advice {
	if a, known := adviceByKind[kind]; known {
		return a
	}
	return advice{check: "brokers", fix: "Run the doctor of the brokers' version."}
}

var severityByStatus = map[health.Status]Severity{health.Critical: Critical, health.Degraded: Warning}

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
			f.rank = i - len(c.health.Causes)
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
		Summary: cause.Summary, Fix: a.fix, isOutage: a.isOutage, omitted: cause.Faults - len(cause.Subjects),
	}
	for _, s := range cause.Subjects {
		subject := Subject{Dir: s.Dir}
		if s.Broker != health.None {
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
	case health.BrokerDown:
		c.addVoterSymptom(f)
		for _, s := range cause.Subjects {
			op := balance.Operation{Kind: balance.Decommission, Broker: s.Broker}
			c.suggestOperation(ctx, f, IfPermanent, fmt.Sprint("jocko broker decommission ", s.Broker), op)
		}
	case health.DiskFull, health.DiskThrottled:
		c.explainDisk(f, cause.Subjects)
	case health.ReplicaCorrupt:
		for _, s := range cause.Subjects {
			if p := s.Partition; p != nil {
				c.suggestRepair(f, LosesData, "partition recover", s.Broker, p.String(), func() error {
					if c.hasFault(health.DiskFull, s.Broker, s.Dir) { // the dry run writes nothing, so it would pass
						return fmt.Errorf("free some space in %s first, because the log must be rewritten", s.Dir)
					}
					_, err := client.PlanSalvage(ctx, c.adm, s.Broker, p.Topic, p.Partition, false) // rejected while a replica is down
					return err
				})
			}
		}
	case health.ReplicaUnavailable, health.NoEligibleLeader:
		for i := range c.partitions {
			if p := &c.partitions[i]; p.leader < 0 && isSymptom(cause, p) {
				command := formatCommand("partition elect", "--unclean", c.partitionArgument(p.TopicPartition))
				f.suggest(LosesData, command, func() error { return c.checkUncleanElection(ctx, p) })
			}
		}
	}
}

// hasFault reports whether the health report names a log directory as a subject of a kind of cause.
func (c *cluster) hasFault(kind health.Kind, broker int32, dir string) bool {
	return slices.ContainsFunc(c.health.Causes, func(cause health.Cause) bool {
		return cause.Kind == kind && slices.ContainsFunc(cause.Subjects, func(s health.Subject) bool {
			return s.Broker == broker && s.Dir == dir
		})
	})
}

func isSymptom(cause *health.Cause, p *partition) bool {
	return slices.ContainsFunc(cause.Symptoms, func(s health.Symptom) bool {
		return s.Has(health.PartitionID(p.TopicPartition))
	})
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

// checkUncleanElection fails if the election would, or if a broker that may have the records is merely down.
func (c *cluster) checkUncleanElection(ctx context.Context, p *partition) error {
	if c.controller < 0 {
		return client.ErrNoController
	}
	for _, id := range p.replicas {
		if c.isDown(id) {
			return fmt.Errorf("start broker %d first, because it may have the records", id)
		}
	}
	return c.checkElections(ctx, []client.PartitionState{p.state()}, true)
}

// checkElections dry-runs elections, and returns the first failure.
func (c *cluster) checkElections(ctx context.Context, partitions []client.PartitionState, unclean bool) error {
	elections, err := client.ElectLeaders(ctx, c.adm, partitions, unclean, true)
	for _, e := range elections {
		if e.Error != "" {
			return errors.New(e.Error)
		}
	}
	return err
}
