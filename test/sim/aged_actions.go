package sim

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/backup"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// chooseActions returns the actions of a history, each as often as its weight. A history leaves out a random half of the
// themes, so that the remaining actions meet each other more often (swarm testing).
func (h *aged) chooseActions() []func() {
	actions := []func(){h.restartNode, h.stopNode, h.reviveMembers, h.reviveMembers, h.addShareGroup, h.auditOperations, h.cutAllPower}
	themes := [][]func(){
		{h.disturbNetwork, h.disturbNetwork, h.healNetwork, h.jumpClock},
		{h.replaceVolumes, h.forgetVolumes, h.snapshotVolumes, h.returnVolumes, h.returnVolumes, h.electUncleanly},
		{h.corruptBatch, h.corruptBatch, h.corruptBatch, h.loseSegment, h.loseSegment, h.salvage, h.removeQuarantined, h.movePartition},
		{h.grow, h.decommission, h.decommission, h.retire, h.retire, h.rebalance},
		{h.changeReplicationFactor, h.movePartition, h.cancelOperation, h.toggleMaintenance, h.moveLogDir},
		{h.deleteOldFiles, h.deleteOldFiles, h.deleteOldFiles},
		{h.addRack, h.addRack},
		{h.restartSource},
		{h.disturbBucket, h.disturbBucket, h.rehearseRestore},
		{h.rehearseRestore, h.restoreTokens, h.excludeTopic},
		{h.trimTiered, h.trimTiered, h.disturbBucket},
	}
	if h.undo == nil { // A full disk and an offline restore both give up the deleted records that wait for the bucket.
		themes = append(themes, []func(){h.fillVolume, h.fillVolume}, []func(){h.backUpOrRestore, h.backUpOrRestore})
	}
	for _, theme := range themes {
		if h.r.IntN(2) == 0 {
			actions = append(actions, theme...)
		}
	}
	if h.undo != nil {
		actions = slices.Concat(actions, slices.Repeat(h.chooseUndoActions(), 2))
	}
	return actions
}

func (h *aged) pickMember() *Machine { return h.members[h.r.IntN(len(h.members))] }

func (h *aged) restartNode() {
	m := h.pickMember()
	if !hasExited(m) {
		h.stop(m)
		h.start(m)
	}
}

func (h *aged) stopNode() {
	if m := h.pickMember(); !hasExited(m) {
		h.stop(m)
	}
}

// cutAllPower cuts the power of all machines, inside an activity if the load or an earlier action causes that soon, and restarts them.
func (h *aged) cutAllPower() {
	h.reviveMembers() // A node that has exited must not be mistaken for one that has lost its power.
	running := h.running()
	activities := []activity{truncating, repairing, moving, compacting, reusingJournal}
	a := activities[h.r.IntN(len(activities))]
	h.cutPower(h.r, powerCut{during: a, change: 1 + h.r.IntN(a.changes), timeout: 5 * time.Second})
	for _, m := range running {
		h.start(m)
	}
}

func (h *aged) addShareGroup() {
	if len(h.clients.shareGroups) < 3 {
		h.clients.startShareGroup()
	}
}

func (h *aged) disturbNetwork() {
	m, other := h.pickMember(), h.pickMember()
	switch kind := h.r.IntN(3); {
	case kind == 0:
		h.stall(upTo(h.r, 15*time.Second), m)
	case kind == 1 || m == other:
		h.Note("machine %d is partitioned", m.Number)
		h.Net.Isolate(m.IP)
		h.disconnected[m] = true
	default:
		h.Note("link from machine %d to %d is cut", m.Number, other.Number)
		h.Net.Cut(m.IP, other.IP)
		h.disconnected[m] = true
		h.disconnected[other] = true
	}
}

func (h *aged) healNetwork() {
	h.Note("the network is healed")
	for _, m := range h.pool {
		h.Net.Rejoin(m.IP)
	}
	clear(h.disconnected)
}

func (h *aged) jumpClock() {
	m, jump := h.pickMember(), upTo(h.r, 2*time.Minute)-time.Minute
	h.Note("the clock of machine %d is off by %v", m.Number, jump)
	h.clockJumps[m].Store(int64(jump))
	h.maxClockJump = max(h.maxClockJump, jump)
	h.maxClockLag = max(h.maxClockLag, -jump)
}

// shelvedVolumes are volumes that were taken off a machine, by mount point.
type shelvedVolumes struct {
	machine *Machine
	volumes map[string]*Volume
}

// pickDirs returns one log directory or all of them.
func (h *aged) pickDirs() []string {
	if h.r.IntN(2) == 0 {
		return h.dirs
	}
	return []string{h.dirs[h.r.IntN(len(h.dirs))]}
}

// swapVolumes mounts volumes on a machine that is down, and returns those that they replace.
func (h *aged) swapVolumes(m *Machine, volumes map[string]*Volume) (replaced map[string]*Volume) {
	replaced = make(map[string]*Volume)
	h.changeDisks(func() {
		for _, dir := range slices.Sorted(maps.Keys(volumes)) {
			replaced[dir] = m.Volumes[dir]
			replaced[dir].Free()
			m.Volumes[dir] = volumes[dir]
			h.recordTampered(replaced[dir], dir)
			h.Note("machine %d has volume %d instead of %d at %s", m.Number, volumes[dir].device, replaced[dir].device, dir)
		}
	})
	if _, isNewNode := volumes[h.dirs[0]]; isNewNode && h.mayBeDecommissioned(m) {
		h.decommissioned[m] = false // a node without its metadata log takes over the ID, but not the decommissioning
	}
	h.suspect[m] = true
	h.degraded = true
	return replaced
}

func (h *aged) recordTampered(v *Volume, dir string) {
	for _, topic := range append(slices.Clip(h.topics), mirroredTopic, agedTopic{name: "scratch", partitions: 1}) { // see createScratch
		for index := range topic.partitions {
			if _, err := v.disk.Stat(fmt.Sprintf("%s/%s-%d", dir, topic.name, index)); err == nil {
				h.tampered[chaos.TP(topic.name, index)] = true
			}
		}
	}
}

// remount restarts a machine with other volumes. It waits first until the cluster can afford that. Other nodes may be
// stopped with it, in any order, so that any of them can be the last in-sync replica.
func (h *aged) remount(m *Machine, volumes map[string]*Volume) (replaced map[string]*Volume) {
	if h.degraded || hasExited(m) {
		h.settle()
	}
	stopped := []*Machine{m}
	for _, other := range h.members {
		if other != m && isServing(other) && h.r.IntN(4) == 0 {
			stopped = append(stopped, other)
		}
	}
	h.r.Shuffle(len(stopped), func(i, j int) { stopped[i], stopped[j] = stopped[j], stopped[i] })
	for _, s := range stopped {
		h.stop(s)
		time.Sleep(upTo(h.r, 3*time.Second))
	}
	replaced = h.swapVolumes(m, volumes)
	if v := volumes[h.dirs[0]]; v != nil && v.hasTwin && len(stopped) > 1 {
		h.quarantineMetadata(m, v)
	}
	for _, s := range stopped {
		h.start(s)
	}
	return replaced
}

// quarantineMetadata runs `jocko quarantine metadata`. docs/reference/errors.md requires that before a node starts from a
// snapshot while the cluster may have no controller, because Raft is unsafe if a voter forgets its log and its vote.
func (h *aged) quarantineMetadata(m *Machine, v *Volume) {
	raftDir := h.dirs[0] + "/__raft"
	if _, err := v.disk.Stat(raftDir); err != nil {
		return
	}
	h.Note("the metadata of machine %d is quarantined", m.Number)
	if _, err := node.QuarantineMetadata(v.disk, h.dirs[0], raftDir, true, true); err != nil {
		h.abort("failed to quarantine the metadata of machine %d: %v", m.Number, err)
	}
}

// replaceVolumes replaces volumes that have failed permanently.
func (h *aged) replaceVolumes() { h.remount(h.pickMember(), h.newVolumes(h.pickDirs())) }

// forgetVolumes starts a node without mounting its volumes, so that it finds empty directories.
func (h *aged) forgetVolumes() {
	m := h.pickMember()
	h.shelf = append(h.shelf, shelvedVolumes{m, h.remount(m, h.newVolumes(h.pickDirs()))})
}

// snapshotVolumes copies the volumes of a stopped node, so that they can be rolled back.
func (h *aged) snapshotVolumes() {
	m := h.pickMember()
	if hasExited(m) {
		return
	}
	h.stop(m)
	copies := h.newVolumes(h.pickDirs())
	for _, dir := range slices.Sorted(maps.Keys(copies)) {
		h.Note("volume %d is a snapshot of %s on machine %d", copies[dir].device, dir, m.Number)
		copies[dir].disk = m.Volumes[dir].disk.Crash(vfs.Written, 0)
		copies[dir].Free()
		copies[dir].hasTwin = true
		m.Volumes[dir].hasTwin = true
	}
	h.shelf = append(h.shelf, shelvedVolumes{m, copies})
	h.start(m)
}

// returnVolumes mounts forgotten volumes or snapshots. The directories that they hide can return later in turn.
func (h *aged) returnVolumes() {
	if len(h.shelf) == 0 {
		h.forgetVolumes()
		return
	}
	s := &h.shelf[h.r.IntN(len(h.shelf))]
	if slices.Contains(h.members, s.machine) {
		s.volumes = h.remount(s.machine, s.volumes)
	}
}

func (h *aged) fillVolume() {
	m, dir := h.pickMember(), h.dirs[h.r.IntN(len(h.dirs))]
	if m.Volumes[dir].full {
		h.freeVolumes(m)
		return
	}
	free := []int64{0, 64 << 10, 8 << 20}[h.r.IntN(3)]
	h.Note("other files fill %s of machine %d, except for %d bytes", dir, m.Number, free)
	m.Volumes[dir].Fill(free)
}

func (h *aged) freeVolumes(m *Machine) {
	for _, dir := range h.dirs {
		if m.Volumes[dir].full {
			h.Note("%s of machine %d has space again", dir, m.Number)
			m.Volumes[dir].Free()
			if isServing(m) && h.needsRestartWithSpace(m) {
				h.stop(m)
				h.start(m)
			}
		}
	}
}

// needsRestartWithSpace reports whether a machine's process has asked for that. After a power failure, a full volume stays offline if the
// records in its journal do not fit.
func (h *aged) needsRestartWithSpace(m *Machine) bool {
	log := h.Log()
	sinceStart := log[max(strings.LastIndex(log, fmt.Sprintf("=== machine %d starts", m.Number)), 0):]
	return regexp.MustCompile(fmt.Sprintf(` %d\.\d+ ERROR .*Free some space, and restart`, m.Number)).MatchString(sinceStart)
}

// corruptBatch flips a bit in one replica. It prefers partitions that are already corrupt elsewhere.
func (h *aged) corruptBatch() {
	h.changeDisks(func() {
		batches := h.ledger.list()
		if len(batches) == 0 {
			return
		}
		b := batches[h.r.IntN(len(batches))]
		for tries := 0; tries < 4 && !h.tampered[b.tp]; tries++ {
			b = batches[h.r.IntN(len(batches))]
		}
		copies := slices.DeleteFunc(h.findCopies()[b], func(c batchCopy) bool { return !c.isLive(b.tp) })
		from := 0
		if b.tp.Topic == jobsTopic {
			if b.corrupted || len(copies) < 2 { // the groups must be able to read every record in the end
				return
			}
			from = record.LengthOverhead + leaderEpochSize // until it is detected, a wrong offset would confuse the groups
		}
		if len(copies) == 0 {
			return
		}
		c := copies[h.r.IntN(len(copies))]
		h.Note("byte %d of %v is corrupt in %s on machine %d", c.corrupt(h.t, h.r, b, from), b, c.path, c.machine.Number)
		h.tampered[b.tp] = true
	})
}

// loseSegment deletes all files of an old segment of one replica, or truncates it at a batch. The node is down meanwhile.
func (h *aged) loseSegment() {
	m := h.pickMember()
	if hasExited(m) {
		return
	}
	h.stop(m)
	defer h.start(m)
	h.changeDisks(func() {
		copies := h.findCopies()
		batches := h.ledger.list()
		h.r.Shuffle(len(batches), func(i, j int) { batches[i], batches[j] = batches[j], batches[i] })
		for _, b := range batches {
			i := slices.IndexFunc(copies[b], func(c batchCopy) bool { return c.machine == m && c.isLive(b.tp) })
			// The groups must be able to read every record of jobsTopic in the end.
			if i < 0 || b.tp.Topic == jobsTopic || !copies[b][i].isInManifest(h.t) {
				continue
			}
			c := copies[b][i]
			if h.r.IntN(2) == 0 {
				c.position = 0
			}
			h.Note("%s on machine %d is lost from position %d", c.path, m.Number, c.position)
			c.loseRest(h.t, copies)
			h.tampered[b.tp] = true
			return
		}
	})
}

// deleteOldFiles deletes the files of a partition by age, as `find -mtime` does, on one node or on all. Each node is
// running or stopped meanwhile.
func (h *aged) deleteOldFiles() {
	// The groups must be able to read every record of jobsTopic in the end.
	batches := slices.DeleteFunc(h.ledger.list(), func(b *committedBatch) bool { return b.tp.Topic == jobsTopic })
	if len(batches) == 0 {
		return
	}
	b := batches[h.r.IntN(len(batches))]
	findReplicas := func() []batchCopy {
		return slices.DeleteFunc(h.findCopies()[b], func(c batchCopy) bool { return !c.isLive(b.tp) || hasExited(c.machine) })
	}
	replicas := findReplicas()
	if len(replicas) > 1 && h.r.IntN(2) == 0 {
		replicas = []batchCopy{replicas[h.r.IntN(len(replicas))]}
	}
	img := h.latestImage() // before the nodes are stopped
	chosen := make(map[*Machine]bool)
	for _, c := range replicas {
		chosen[c.machine] = true
		if c.machine.Up() && h.r.IntN(2) == 0 {
			h.stop(c.machine)
			defer h.start(c.machine)
		}
	}
	suffix := []string{"", ".log"}[h.r.IntN(2)]
	h.changeDisks(func() {
		copies := h.findCopies()
		for _, c := range findReplicas() {
			if chosen[c.machine] && c.isInManifest(h.t) {
				h.Note("the files *%s up to the age of %s are deleted on machine %d", suffix, c.path, c.machine.Number)
				c.deleteUpToAge(h.t, suffix, copies)
				h.tampered[b.tp] = true
			}
		}
	})
	if img != nil {
		h.recordAbandoned(b.tp, img.Topic(b.tp.Topic).Partitions[b.tp.Index])
	}
}

// recordAbandoned accepts that a partition goes on without the deleted batches that only unreachable former replicas
// have. The brokers wait for the current replicas alone (decision 0070).
func (h *aged) recordAbandoned(tp chaos.Partition, p *metadata.Partition) {
	isAwaited := func(c batchCopy) bool {
		return p.HasReplica(metadata.BrokerID(c.machine.Number)) || !h.isImpaired(c.machine)
	}
	tiered := h.findTiered()
	for b, copies := range h.findCopies() {
		if b.tp == tp && b.deletedByAge && !tiered[b] && !slices.ContainsFunc(copies, isAwaited) {
			b.mayBeUnserved = true
		}
	}
}

// salvage runs `jocko partition recover` without --force for each corrupt replica, as the doctor advises. That consents
// to losing corrupt records, but not intact copies of them.
func (h *aged) salvage() {
	h.forEachRepairStatus(func(ctx context.Context, adm client.Client, corrupt []client.CorruptLog, _ []client.QuarantinedDir) {
		for _, l := range corrupt {
			plan, err := client.PlanSalvage(ctx, adm, l.Broker, l.Topic, l.Partition, false)
			if err == nil {
				plan, err = client.ExecuteSalvage(ctx, adm, plan)
			}
			h.Note("recover %+v: %+v, %v", l, plan, err)
		}
	})
}

// removeQuarantined runs `jocko quarantine remove --all` without --force, which consents to no loss.
func (h *aged) removeQuarantined() {
	h.forEachRepairStatus(func(ctx context.Context, adm client.Client, _ []client.CorruptLog, dirs []client.QuarantinedDir) {
		for _, q := range dirs {
			h.Note("remove %+v: %v", q, client.RemoveQuarantined(ctx, adm, &q, false, nil))
		}
	})
}

func (h *aged) forEachRepairStatus(f func(context.Context, client.Client, []client.CorruptLog, []client.QuarantinedDir)) {
	for _, m := range h.members {
		if !isServing(m) {
			continue
		}
		_ = h.command(func(ctx context.Context, adm client.Client) error { // an unreachable broker has nothing to act on
			corrupt, dirs, err := client.DescribeRepairs(ctx, adm, int32(m.Number))
			f(ctx, adm, corrupt, dirs)
			return err
		})
	}
}

// electUncleanly elects a leader for each offline partition that has lost a replica. That consents to losing the records
// that the new leader lacks.
func (h *aged) electUncleanly() {
	h.settle()
	time.Sleep(10 * time.Second) // for the clean elections
	for _, p := range h.listPartitions() {
		tp := chaos.TP(p.Topic, p.Partition)
		if !p.IsOffline() || !h.tampered[tp] {
			continue
		}
		recordElection := h.prepareUncleanElection(tp)
		var elections []client.Election
		err := h.run("elect "+p.Name()+" uncleanly", func(ctx context.Context, adm client.Client) (err error) {
			elections, err = client.ElectLeaders(ctx, adm, []client.PartitionState{p}, true, false)
			return err
		})
		h.Note("%+v", elections)
		if err != nil || elections[0].Result == "elected" {
			recordElection()
		}
	}
}

// prepareUncleanElection returns a function to call after an unclean election. It releases the records of that partition
// which the new leader lacked.
func (h *aged) prepareUncleanElection(tp chaos.Partition) (record func()) {
	h.checkDisks()
	copies := h.findCopies()
	uploaded, tiered := h.findUploaded(), h.findTiered()
	return func() {
		time.Sleep(time.Second)
		leader := int32(h.latestImage().Topic(tp.Topic).Partitions[tp.Index].Leader)
		h.ledger.release(func(b *committedBatch) bool {
			_, known := copies[b]
			isLost := b.tp == tp && (known || b.unattached || uploaded[b]) && !tiered[b] && !slices.ContainsFunc(copies[b], func(c batchCopy) bool {
				return c.isLive(tp) && int32(c.machine.Number) == leader
			})
			if isLost && b.corrupted {
				h.electedCorrupt[tp] = true
			}
			return isLost
		})
	}
}

// grow adds a node, with a rack if all others have one.
func (h *aged) grow() {
	if len(h.Machines) == len(h.pool) {
		return
	}
	m := h.pool[len(h.Machines)]
	if !h.hasMemberWithoutRack() {
		m.Configs["broker.rack"] = fmt.Sprint(m.Number % 3)
	}
	h.Machines = append(h.Machines, m)
	h.members = append(h.members, m)
	h.start(m)
}

func (h *aged) hasMemberWithoutRack() bool {
	return slices.ContainsFunc(h.members, func(m *Machine) bool { return m.Configs["broker.rack"] == "" })
}

// addRack restarts one or two more nodes with a rack. No replica may move for racks until all have one.
func (h *aged) addRack() {
	left := 1 + h.r.IntN(2)
	for _, m := range h.members {
		if left > 0 && m.Configs["broker.rack"] == "" && !hasExited(m) {
			left--
			h.stop(m)
			m.Configs["broker.rack"] = fmt.Sprint(m.Number % 3)
			h.Note("machine %d is in rack %s", m.Number, m.Configs["broker.rack"])
			h.start(m)
			time.Sleep(upTo(h.r, 5*time.Second))
		}
	}
	h.auditOperations()
}

// clusterBackup is a backup of all nodes, and what was true at its time.
type clusterBackup struct {
	dirs          map[*Machine]string
	state         agedState
	restoreLedger func()
}

func (h *aged) backUpOrRestore() {
	if h.backup == nil || h.r.IntN(4) == 0 {
		h.backUp()
		return
	}
	h.restore()
}

// backUp stops all nodes, and backs each of them up with the real command. That needs the operating system's files.
func (h *aged) backUp() {
	h.settle()
	if h.cli != nil {
		h.awaitRemovals() // offline-backup verify requires a backup of every registered broker
	}
	for _, m := range h.members {
		m.Stop()
	}
	h.Note("all nodes are backed up")
	h.checkDisks()
	h.backup = &clusterBackup{dirs: make(map[*Machine]string), state: h.agedState.clone(), restoreLedger: h.ledger.snapshot()}
	for _, m := range h.members {
		root := h.t.TempDir()
		for _, dir := range h.dirs {
			readTree(h.t, m.Volumes[dir].disk, dir).writeTo(h.t, vfs.OS(), root+dir)
		}
		h.backup.dirs[m] = filepath.Join(root, "backup")
		h.createBackup(root, h.backup.dirs[m])
	}
	if h.cli != nil {
		h.verifyBackups()
		dir := h.backup.dirs[h.pickMember()]
		h.runOfflineCommands(filepath.Dir(dir), dir)
	}
	h.reviveMembers()
}

// awaitRemovals waits until no member lists a retired node as a broker. The cluster removes one ten seconds after it stops.
func (h *aged) awaitRemovals() {
	h.await("retired nodes are removed", func() error {
		for _, m := range h.members {
			if !isServing(m) {
				continue
			}
			for b := range m.process.node.Image().Brokers() {
				if !slices.Contains(h.members, h.pool[b.ID-1]) {
					return fmt.Errorf("machine %d lists broker %d", m.Number, b.ID)
				}
			}
		}
		return nil
	})
}

// createBackup backs up the log directories below root to dir.
func (h *aged) createBackup(root, dir string) {
	if h.cli != nil {
		h.mustExecute("offline-backup create " + dir + " --config " + h.writeNodeConfig(root))
		return
	}
	_, err := backup.Create(h.t.Context(), h.layoutIn(root), dir, new(backup.Progress))
	chaos.Must(h.t, err)
}

func (h *aged) verifyBackups() {
	line := "offline-backup verify"
	for _, m := range h.members {
		line += " " + h.backup.dirs[m]
	}
	h.mustExecute(line)
}

// restoreBackup restores the backup in dir to log directories below root.
func (h *aged) restoreBackup(dir, root string) {
	if h.cli != nil {
		h.mustExecute("offline-backup restore " + dir + " --config " + h.writeNodeConfig(root))
		return
	}
	manifest, err := backup.Read(dir)
	chaos.Must(h.t, err)
	chaos.Must(h.t, manifest.Restore(h.t.Context(), dir, h.layoutIn(root), new(backup.Progress)))
}

func (h *aged) layoutIn(root string) (l backup.Layout) {
	for _, dir := range h.dirs {
		l.Dirs = append(l.Dirs, root+dir)
	}
	return l
}

// endRetentionHold does what the health report asks of an operator after a restore or a loss of metadata.
func endRetentionHold(ctx context.Context, adm client.Client) error {
	resp, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: config.RetentionHold.Name}})
	if err != nil {
		return err
	}
	return resp[0].Err
}

// restore takes the cluster back to its backup, as the documentation says. Then, by mistake, the nodes that have joined
// since are started with their data.
func (h *aged) restore() {
	h.checkDisks()
	h.clients.stop()
	h.healNetwork()
	later := slices.DeleteFunc(slices.Clone(h.members), func(m *Machine) bool { return h.backup.dirs[m] != "" })
	for _, m := range h.running() {
		m.Kill()
	}
	h.Note("all nodes are restored")
	h.epochs.forget()
	h.image = nil
	h.agedState = h.backup.state.clone()
	h.backup.restoreLedger()
	h.tokens.committed = nil
	for _, m := range h.members {
		root := h.t.TempDir()
		h.restoreBackup(h.backup.dirs[m], root)
		m.Volumes = h.newVolumes(h.dirs)
		for _, dir := range h.dirs {
			readTree(h.t, vfs.OS(), root+dir).writeTo(h.t, m.Volumes[dir].disk, dir)
		}
		chaos.Must(h.t, os.RemoveAll(root))
	}
	h.settle()
	h.changeBackup(h.Cluster, new(protocol.ResetBackupRequest))
	h.mustRun("retention resumes", endRetentionHold)
	h.startClients()
	for _, m := range later {
		h.freeVolumes(m)
		h.start(m)
		time.Sleep(20 * time.Second)
		h.checkMetadata(m)
		h.stop(m)
		m.Volumes = h.newVolumes(h.dirs)
		h.members = append(h.members, m)
		h.start(m)
	}
}
