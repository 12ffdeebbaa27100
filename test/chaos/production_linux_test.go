package chaos

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/test/tier"
)

var eventsFlag = flag.String("faults.events", "", "run the events of TestProduction that match this `regexp`")

// year lists what happens to the deployment. An event must also work alone.
var year = []struct {
	name string
	run  func(*deployment)
}{
	{"apply", declareSchema},
	{"tiered-writes", writeHistory},
	{"rolling-restart", restartInTurn},
	{"certificates", renewCertificates},
	{"password", changePasswords},
	{"revocation", revokeAccess},
	{"config", changeConfigs},
	{"fetchers", disturbFetchers},
	{"crash", crashNodes},
	{"replaced-disk", replaceDisks},
	{"added-broker", addBroker},
	{"removed-broker", removeBroker},
	{"full-standby", func(d *deployment) { fillDisks(d, d.standby) }},
	{"full-primary", func(d *deployment) { fillDisks(d, d.primary) }},
	{"bucket-outage", loseBucket},
	{"deleted-topics", deleteTopics},
	{"failover", failOver},
	{"failback", failBack},
	{"tiered-reads", readHistory},
	{"erased-disks", eraseAllDisks}, // leaves one node, so it comes last
}

// TestProduction takes the deployment that the documentation recommends, with all features on, through a year's events. The
// operator uses only documented procedures, the traffic continues, and deployment.check must pass after each event.
func TestProduction(t *testing.T) {
	if *eventsFlag == "" {
		t.Skip("takes half an hour: -faults.events=.")
	}
	selected, err := regexp.Compile(*eventsFlag)
	Must(t, err)
	var events []int
	for i, event := range year {
		if selected.MatchString(event.name) {
			events = append(events, i)
		}
	}
	if len(events) == 0 {
		t.Fatalf("no event matches %q", selected)
	}
	tier.RequirePrograms(t, "java", "kcat")
	if os.Getenv(kafkaJarsEnv) == "" {
		tier.Missing(t, "%s is not set", kafkaJarsEnv)
	}
	if !inNamespaces(t) {
		return
	}
	d := newDeployment(t)
	d.runEvent("installation", install)
	for _, i := range events {
		d.runEvent(year[i].name, year[i].run)
	}
}

// See "Preparing a standby" in docs/manual/backup.md.
func install(d *deployment) {
	for _, s := range d.sites {
		s.start()
		s.jocko("cluster health --wait 1m")
		s.jocko("config set group workers share.auto.offset.reset=earliest")
	}
	d.standby.jocko("mirror create dr --source-config %s", d.primary.mirrorFile())
	d.traffic.start(d.primary)
}

// See "At startup" and "On a standby" in docs/reference/apply-file.md.
func declareSchema(d *deployment) {
	for _, s := range d.sites {
		s.writeApplyFile(`schemas: [{subject: refunds-value, type: avro, schema: '"long"'}]`)
		s.jocko("apply %s", s.applyFile())
	}
	d.fromNowOn(prints("schema get refunds-value", "long"))
}

// See docs/manual/upgrade.md.
func restartInTurn(d *deployment) {
	for _, s := range d.sites {
		for _, n := range s.nodes {
			s.jocko("broker safe-to-stop %d --wait 30s", n.id)
			n.stop()
			n.start()
		}
		s.jocko("cluster health --wait 30s")
	}
}

// See "Renewing certificates" in docs/manual/secure.md.
func renewCertificates(d *deployment) {
	expiry := time.Now().Add(30 * time.Second)
	for _, n := range d.brokers() {
		n.ageCertificate(expiry)
	}
	for _, n := range d.brokers() {
		n.awaitCertificate()
	}
	d.primary.awaitFinding("certificate-expiring")
	for _, n := range d.brokers() {
		n.issueCertificate()
	}
	for _, n := range d.brokers() {
		n.awaitCertificate()
	}
	time.Sleep(time.Until(expiry))
}

// See "Stolen passwords" in SECURITY.md. The operator forgets to edit the apply file, here and below.
func changePasswords(d *deployment) {
	for _, s := range d.sites {
		s.jocko("user delete office")
		s.jocko("user create office --password-file %s", s.newPassword("office"))
		s.jocko("user set-password mirror --password-file %s", s.newPassword("mirror"))
		s.writeMirrorFile()
	}
	d.fromNowOn(cannotLogIn("office", firstPassword))
	d.fromNowOn(cannotLogIn("mirror", firstPassword))
}

// See docs/reference/apply-file.md. The mirror copies the deletion of an ACL, but not that of a user.
func revokeAccess(d *deployment) {
	d.primary.jocko("acl delete --principal contractor")
	d.primary.jocko("acl delete --principal office --topic logs")
	for _, s := range d.sites {
		s.jocko("user delete contractor")
	}
	d.fromNowOn(cannotLogIn("contractor", firstPassword))
	d.fromNowOn(cannotRead("office", "logs"))
	d.fromNowOn(prints("acl check --principal contractor --operation read --topic orders", "is denied"))
}

// The mirror copies a topic's configs, but neither quotas nor the cluster's configs.
func changeConfigs(d *deployment) {
	d.primary.jocko("config set topic payments retention.ms=365d")
	for _, s := range d.sites {
		s.jocko("quota set --user shop producer_byte_rate=8000000")
		s.jocko("config set cluster max.connections.per.ip=750")
	}
	d.fromNowOn(prints("config get topic payments retention.ms", "31536000000"))
	d.fromNowOn(prints("quota list --json", "8000000"))
	d.fromNowOn(prints("config get cluster max.connections.per.ip", "750"))
}

// See "Replication throughput" in docs/manual/size.md. The number of fetchers also changes during a stall.
func disturbFetchers(d *deployment) {
	s := d.primary
	for _, change := range []string{"", "set cluster num.replica.fetchers=3", "unset cluster num.replica.fetchers"} {
		note(d.t, "a connection from node 11 to node 13 stalls")
		d.hosts.stallConnection(s.node(11).host, s.node(13).host)
		if change != "" {
			s.jocko("config %s", change)
		}
		time.Sleep(10 * time.Second) // until the follower has replaced the connection
		d.traffic.awaitProgress()
		s.awaitHealth(30 * time.Second)
	}
}

func crashNodes(d *deployment) {
	for _, n := range []*member{d.primary.activeController(), d.primary.node(11), d.standby.activeController()} {
		n.crash()
		d.traffic.awaitProgress()
		n.start()
		n.site.awaitHealth(time.Minute)
	}

	// When a whole machine crashes, nothing closes its connections.
	n := d.primary.node(12)
	d.linkMachine(n, false)
	n.crash()
	time.Sleep(12 * time.Second)
	d.linkMachine(n, true)
	n.start()
}

// See "Replacing a node" in docs/manual/deploy.md.
func replaceDisks(d *deployment) {
	for _, n := range []*member{d.primary.activeController(), d.primary.node(12), d.standby.node(22)} {
		n.crash()
		n.eraseDisk()
		n.start()
		n.site.awaitHealth(2 * time.Minute)
	}
}

// See docs/manual/deploy.md. With process.roles, balancing is not automatic.
func addBroker(d *deployment) {
	d.primary.addNode(14).start()
	d.primary.jocko("cluster rebalance")
	d.primary.await(prints("partition list --broker 14", "__consumer_offsets"))
}

// See "Removing a node" in docs/manual/deploy.md.
func removeBroker(d *deployment) {
	if d.primary.node(14) == nil {
		addBroker(d)
	}
	d.primary.jocko("broker decommission 13")
	d.primary.node(13).retire()
}

// See "Disk full" in docs/manual/monitor.md. First records fill all disks of the site, and then another program fills one.
func fillDisks(d *deployment, s *site) {
	d.primary.jocko("perf produce logs --size 10000 --rate 800 --buffered 800 --records %d", s.diskSize/10000)
	s.await(prints("explain topic logs", "Deleted early"))

	removeFile := s.brokers()[0].fillDisk()
	s.awaitFinding("disk-full")
	time.Sleep(10 * time.Second) // until the internal topics have filled their last blocks too
	d.traffic.awaitProgress()
	removeFile()
}

// The bucket stops responding for so long that the backup misses a tombstone.
func loseBucket(d *deployment) {
	const maxUndisturbedWrite = 3 * time.Second
	s := d.primary
	s.backUpSessions()
	d.traffic.takeSlowestWrite()
	d.store.outage.Lock()
	endOutage := sync.OnceFunc(d.store.outage.Unlock)
	defer endOutage()

	s.jocko("config set topic sessions delete.retention.ms=1s --yes")
	s.deleteSession()
	s.await(hasPurgedTombstone)
	s.jocko("config unset topic sessions delete.retention.ms")
	s.awaitFinding("backup-failing")
	d.traffic.awaitProgress()
	if slowest := d.traffic.takeSlowestWrite(); slowest > maxUndisturbedWrite {
		d.t.Errorf("a write took %v during the outage", slowest)
	}

	endOutage()
	s.writeCheckpoint()
	deleteAndRestore(d, "sessions")
	s.await(hasOnlyKeptSession)
}

// The checkpoint is written under full load, and the other applications continue throughout.
func deleteTopics(d *deployment) {
	topics := []string{"orders", "payments", "profiles"}
	flows := slices.DeleteFunc(slices.Clone(d.traffic.flows), func(f *flow) bool { return !slices.Contains(topics, f.topic) })
	checkpoint := d.primary.writeCheckpoint()
	d.traffic.awaitProgress()
	d.traffic.rewind(flows, checkpoint)
	deleteAndRestore(d, topics...)
	d.traffic.startFlows(flows)
}

// deleteAndRestore also has the standby copy the topics again, because they get new IDs.
func deleteAndRestore(d *deployment, topics ...string) {
	d.primary.jocko("topic delete %s", strings.Join(topics, " "))
	d.primary.jocko("backup restore --topic %s --original-retention", strings.Join(topics, ","))
	d.standby.awaitReportedTopics("dr", topics...)
	d.standby.jocko("topic delete %s", strings.Join(topics, " "))
}

// Only the bucket survives. Without an apply file, the ACLs, quotas, schemas and topic configs must come from the backup.
func eraseAllDisks(d *deployment) {
	lost := d.traffic.site
	lost.backUpSessions()
	lost.deleteSession()
	checkpoint := lost.writeCheckpoint()
	d.traffic.awaitProgress()
	for _, s := range d.runningSites() {
		s.crash()
		for _, n := range s.nodes {
			n.eraseDisk()
		}
	}
	d.traffic.rewind(d.traffic.flows, checkpoint)
	lost.verifyBackup()

	s := newSite(d.t, "replacement", lost.binary, lost.bucketURL, 1<<30, nil, []int{31})
	d.sites = append(d.sites, s)
	Must(d.t, os.WriteFile(s.applyFile(), []byte("topics: []"), 0o600))
	s.start()
	s.jocko("backup restore --all --original-retention")
	for _, user := range []string{"shop", "office"} {
		s.jocko("user create %s --password-file %s", user, s.newPassword(user))
	}
	s.jocko("config set cluster max.connections.per.ip=750") // a restore only names the cluster's configs
	s.await(hasOnlyKeptSession)
	if d.hasHistory {
		d.checkHistory(s, d.newKcat)
	}
	d.traffic.start(s)
}

// See "Failing over" in docs/manual/backup.md.
func failOver(d *deployment) {
	d.standby.jocko("mirror promote dr --force --dry-run")

	// The link fails first, so that every topic has records which the standby lacks.
	lostAt := time.Now()
	d.linkSites(false)
	d.traffic.awaitProgress()
	d.primary.crash()

	d.traffic.abandon(lostAt)
	d.standby.jocko("mirror promote dr --force --yes")
	d.traffic.start(d.standby)
}

// See "Failing back" in docs/reference/mirrors.md.
func failBack(d *deployment) {
	if d.primary.isUp {
		failOver(d)
	}
	d.linkSites(true)
	d.primary.start()
	d.primary.awaitHealth(time.Minute)
	d.primary.jocko("mirror create back --source-config %s --adopt --yes", d.standby.mirrorFile())
	diverged := []string{"clicks", "jobs", "orders", "payments", "profiles"}
	d.primary.awaitReportedTopics("back", diverged...)
	d.primary.jocko("topic delete %s", strings.Join(diverged, " "))
	d.primary.removeQuarantined(diverged)
	d.traffic.audit(d.primary)

	d.traffic.drain()
	d.primary.verifyMirror("back")
	d.primary.jocko("mirror promote back --wait 2m")
	d.primary.jocko("mirror delete back")
	d.standby.jocko("mirror delete dr")
	d.standby.jocko("mirror create dr --source-config %s --adopt --yes", d.primary.mirrorFile())
	d.traffic.start(d.primary)
}
