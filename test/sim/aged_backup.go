package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

const (
	backupInterval  = 8 * time.Second
	backupRetention = time.Minute
)

// readCheckpoints returns the retained checkpoints of the cluster's online backup, oldest first. The bucket does not change
// until the caller waits.
func (h *aged) readCheckpoints() (all []*archive.Checkpoint) {
	synctest.Wait()
	img := h.latestImage()
	if img == nil || img.Backup() == nil {
		return nil
	}
	names, err := archive.ListCheckpoints(h.t.Context(), h.bucket.direct, img.Backup().Id, 1)
	chaos.Must(h.t, err)
	for _, name := range names {
		c, err := archive.ReadCheckpoint(h.t.Context(), h.bucket.direct, name)
		chaos.Must(h.t, err)
		all = append(all, c)
	}
	return all
}

func (h *aged) listObjects(backup string) map[archive.ChainID][]archive.Object {
	chains := make(map[archive.ChainID][]archive.Object)
	for e, err := range h.bucket.direct.List(h.t.Context(), archive.RecordsDir(backup), "") {
		chaos.Must(h.t, err)
		o, _ := archive.ParseObject(e) // anything else counts as garbage
		chains[o.Chain] = append(chains[o.Chain], o)
	}
	return chains
}

// checkBucket ends the history if a retained checkpoint lacks an object.
func (h *aged) checkBucket() {
	checkpoints := h.readCheckpoints()
	if len(checkpoints) == 0 {
		return
	}
	chains := h.listObjects(checkpoints[0].Name.Backup)
	for _, o := range h.listSpoiled() {
		chains[o.Chain] = append(chains[o.Chain], o.Object)
	}
	for _, c := range checkpoints {
		for _, topic := range c.Topics {
			for index, p := range topic.Partitions {
				id := archive.TopicVersion{Topic: topic, Checkpoint: c}.ChainID(index)
				_, err := p.Chain.Resolve(id, chains[id])
				if err != nil && isTiered(topic.Name) { // its chain continues after a reset
					_, err = archive.ListObjects(h.t.Context(), h.bucket.direct, id, p.Chain, c.Predecessors)
				}
				if err != nil {
					h.abort("checkpoint %d cannot restore %s-%d: %v", c.Name.Number, topic.Name, index, err)
				}
			}
		}
	}
}

// isBackupLate reports whether a node may have found the backup outdated since the image was last read.
func (h *aged) isBackupLate() bool {
	r := h.image.Backup()
	return r == nil || time.Since(time.UnixMilli(r.OldestMs))+h.maxClockJump > 2*backupInterval
}

// changeBackup repeats an operation of the backup until a cluster accepts it. Only a restore's blockers are a refusal.
func (h *aged) changeBackup(c *Cluster, request protocol.Message) (response protocol.Message) {
	h.await(fmt.Sprintf("%v %+v is accepted", request.Key(), request), func() error {
		return c.command(func(_ context.Context, adm client.Client) (err error) {
			response, err = client.SendBackupOperation[protocol.Message](h.t.Context(), adm, request)
			if restore, isRestore := response.(*protocol.RestoreTopicsResponse); isRestore && len(restore.Blockers) > 0 {
				return fmt.Errorf("%q", restore.Blockers)
			}
			return err
		})
	})
	h.Note("%v %+v: %+v", request.Key(), request, response)
	return response
}

// rehearseRestore restores any retained checkpoint, with the cluster's faults in place.
func (h *aged) rehearseRestore() {
	if checkpoints := h.readCheckpoints(); len(checkpoints) > 0 {
		h.rehearse(checkpoints[h.r.IntN(len(checkpoints))])
	}
}

// rehearse restores a checkpoint onto a new node, which is killed meanwhile, and compares the result with the ledgers.
func (h *aged) rehearse(c *archive.Checkpoint) {
	if len(c.Topics) == 0 {
		return
	}
	frozen := h.newBucket(h.bucket.disk.Crash(vfs.Written, 0)) // in which the checkpoint does not expire
	for _, o := range h.listSpoiled() {
		putObject(h.t, frozen.direct, o.Key(), o.original)
	}
	m := h.startRestorer(frozen)
	defer m.c.Close()
	defer func() {
		if h.t.Failed() {
			h.t.Logf("the log of the node that restores checkpoint %d:\n%s", c.Name.Number, m.c.Log())
		}
	}()
	h.changeBackup(m.c, &protocol.RestoreTopicsRequest{Url: bucketURL, BackupId: c.Name.Backup, Checkpoint: c.Name.Number})
	time.Sleep(upTo(h.r, 2*time.Second))
	m.Kill()
	m.Start()
	m.c.awaitServing(h.t)

	conn, err := m.connect()
	chaos.Must(h.t, err)
	defer conn.Close()
	restored := make(map[chaos.Partition][]byte)
	for _, topic := range c.Topics {
		for index, p := range topic.Partitions {
			tp := chaos.TP(topic.Name, int32(index))
			if p.IsPartial {
				p.TimeMs = 0
			}
			restored[tp] = h.checkRestored(tp, p.TimeMs, func() ([]byte, error) { return readBatches(conn, tp) })
		}
	}
	if err := cmp.Or(checkNothingIsLater(c.Name.Time.Add(h.maxClockLag), restored), checkOffsetsHaveRecords(c, restored), checkTransactionsAreWhole(c, restored)); err != nil {
		h.abort("in the restore of checkpoint %d, %v", c.Name.Number, err)
	}
}

// startRestorer starts a new node that can restore from a bucket. The caller must close its cluster.
func (h *aged) startRestorer(b *agedBucket) *Machine {
	m := h.newStandalone(agedMachines + 2)
	m.c.configs["remote.storage.restore.urls"] = bucketURL
	m.c.configureEnv = func(p *nodeProcess, env *node.Env) { env.OpenBucket = b.openFor(p) }
	m.Start()
	m.c.awaitServing(h.t)
	return m
}

// checkNothingIsLater returns an error if a restored record was created after the checkpoint's time. That holds for inexact topics too.
func checkNothingIsLater(at time.Time, restored map[chaos.Partition][]byte) error {
	for tp, batches := range restored {
		for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
			if isRecord := !b.IsControl() && b.Count() > 0; isRecord && b.MaxTimestamp() > at.UnixMilli() {
				return fmt.Errorf("offset %d of %v is from %v, after %v", b.BaseOffset(), tp, time.UnixMilli(b.MaxTimestamp()).UTC(), at)
			}
		}
	}
	return nil
}

func findExactTopic(c *archive.Checkpoint, name string) *archive.Topic {
	for _, t := range c.Topics {
		if t.Name == name && t.Inexact == "" {
			return t
		}
	}
	return nil
}

// checkOffsetsHaveRecords returns an error if a group of an exact jobsTopic has committed an offset beyond the restored records. It
// examines the checkpoint's offsets, because a restore would lower them.
func checkOffsetsHaveRecords(c *archive.Checkpoint, restored map[chaos.Partition][]byte) error {
	jobs := findExactTopic(c, jobsTopic)
	if jobs == nil {
		return nil
	}
	for group, offsets := range jobs.Groups {
		for _, o := range offsets {
			end := jobs.Partitions[o.Partition].Range().First
			for b, rest, err := record.Next(restored[chaos.TP(jobsTopic, o.Partition)]); err == nil; b, rest, err = record.Next(rest) {
				end = int64(b.NextOffset())
			}
			if o.Offset > end {
				return fmt.Errorf("group %s has the offset %d in partition %d, which ends at %d", group, o.Offset, o.Partition, end)
			}
		}
	}
	return nil
}

// checkTransactionsAreWhole returns an error unless the last committed transaction is the same in tokensTopic, in journalTopic and in the
// group offset, provided that both topics are exact.
func checkTransactionsAreWhole(c *archive.Checkpoint, restored map[chaos.Partition][]byte) error {
	tokens := findExactTopic(c, tokensTopic.name)
	if tokens == nil || findExactTopic(c, journalTopic.name) == nil {
		return nil
	}
	inTokens, tokensErr := readTokens(restored[chaos.TP(tokensTopic.name, 0)])
	inJournal, journalErr := readTokens(restored[chaos.TP(journalTopic.name, 0)])
	var inOffset int
	for _, o := range tokens.Groups[tokensTopic.name] {
		inOffset, _ = strconv.Atoi(string(o.Metadata))
	}
	lastToken, lastJournal := slices.Max(append(inTokens, 0)), slices.Max(append(inJournal, 0))
	if lastToken != inOffset || lastJournal != inOffset {
		return fmt.Errorf("the last transaction is %d in %s, %d in %s, and %d in the group offset", lastToken, tokensTopic.name, lastJournal, journalTopic.name, inOffset)
	}
	return cmp.Or(tokensErr, journalErr)
}

// checkRestored waits until read succeeds, and returns that result. The result must have all that source had at completeMs.
func (h *aged) checkRestored(source chaos.Partition, completeMs int64, read func() ([]byte, error)) (batches []byte) {
	h.await(fmt.Sprintf("%v is restored", source), func() (err error) {
		batches, err = read()
		return err
	})
	complete := time.UnixMilli(completeMs).Add(-h.maxClockJump)
	err := h.compareRestored(source, batches, complete)
	if source.Topic == tokensTopic.name {
		err = h.tokens.check(batches, complete)
	}
	if err != nil {
		h.abort("in the restore of %v up to %v, %v", source, complete.UTC(), err)
	}
	return batches
}

func (h *aged) compareRestored(source chaos.Partition, batches []byte, complete time.Time) error {
	byOffset := make(map[int64][]byte)
	for b, rest, err := record.Next(clearLeaderEpochs(batches)); err == nil; b, rest, err = record.Next(rest) {
		byOffset[int64(b.BaseOffset())] = b
	}
	missing := slices.DeleteFunc(h.ledger.list(), func(b *committedBatch) bool {
		return b.tp != source || !b.acknowledged.Before(complete) || h.mayBeMissing(b) ||
			bytes.Equal(byOffset[b.offset], clearLeaderEpochs(slices.Clone(b.bytes)))
	})
	if len(missing) > 0 {
		return fmt.Errorf("%s are missing", summarizeBatches(missing))
	}
	return nil
}

// restoreTokens restores tokensTopic under another name while a node restarts, and then deletes the copy.
func (h *aged) restoreTokens() {
	h.settle()
	h.endMaintenance()
	h.bucket.heal()
	name := h.newName("restored")
	result := h.changeBackup(h.Cluster, &protocol.RestoreTopicsRequest{Topics: []string{tokensTopic.name}, NewName: name})
	h.restartNode()
	h.checkRestored(chaos.TP(tokensTopic.name, 0), result.(*protocol.RestoreTopicsResponse).Topics[0].CompleteMs, func() ([]byte, error) {
		return h.clients.readPartition(h.r, chaos.TP(name, 0))
	})
	time.Sleep(upTo(h.r, 2*backupInterval)) // so that the copy may become garbage
	h.mustRun(name+" is deleted", func(ctx context.Context, adm client.Client) error {
		_, err := adm.DeleteTopics(ctx, name)
		if h.latestImage().Topic(name) != nil {
			return cmp.Or(err, errors.New("it exists"))
		}
		return nil
	})
	h.disturbBucket()
}

// excludeTopic takes a topic out of the backup for a while.
func (h *aged) excludeTopic() {
	h.settle()
	topic := h.pickTopic().name
	for _, value := range []string{"false", "true"} {
		time.Sleep(upTo(h.r, 3*backupInterval))
		h.Note("%s gets backup.enable=%s", topic, value)
		h.mustRun("backup.enable is set", func(ctx context.Context, adm client.Client) error {
			results, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "backup.enable", Value: &value}}, topic)
			if err != nil {
				return err
			}
			return results[0].Err
		})
	}
}

// checkBackup checks that the backup of the recovered cluster catches up, can be restored, and keeps no garbage.
func (h *aged) checkBackup() {
	began := time.Now()
	var checkpoints []*archive.Checkpoint
	h.await("the backup has caught up", func() error {
		partitions := h.listPartitions()
		checkpoints = h.readCheckpoints()
		if len(checkpoints) == 0 {
			return errors.New("there is no checkpoint")
		}
		return checkComplete(checkpoints[len(checkpoints)-1], partitions, began)
	})
	h.checkBucket()
	h.rehearse(checkpoints[len(checkpoints)-1])
	oldest := checkpoints[0]
	if len(checkpoints) > 2*int(backupRetention/backupInterval) {
		oldest = checkpoints[len(checkpoints)/2] // expiry is overdue
	}
	h.await("the garbage is collected", func() error { return h.checkCollected(oldest) })
}

// checkComplete returns an error unless a checkpoint has each online partition up to a time.
func checkComplete(c *archive.Checkpoint, partitions []client.PartitionState, at time.Time) error {
	for _, p := range partitions {
		isComplete := slices.ContainsFunc(c.Topics, func(t *archive.Topic) bool {
			return t.Name == p.Topic && !t.Partitions[p.Partition].IsPartial && t.Partitions[p.Partition].TimeMs >= at.UnixMilli()
		})
		if !isComplete && !p.IsOffline() && !client.IsInternalTopic(p.Topic) {
			return fmt.Errorf("%s is late in checkpoint %d", p.Name(), c.Name.Number)
		}
	}
	return nil
}

// checkCollected returns an error if the bucket has an object that only checkpoints before c could need.
func (h *aged) checkCollected(c *archive.Checkpoint) error {
	topics := c.TopicsByID()
	for id, objects := range h.listObjects(c.Name.Backup) {
		var position *archive.Chain
		if topic := topics[id.Topic]; topic != nil {
			position = &topic.Partitions[id.Partition].Chain
		}
		if garbage := archive.SelectGarbage(id, objects, position, c.MetadataIndex); len(garbage) > 0 {
			return fmt.Errorf("%s is obsolete since checkpoint %d", garbage[0].Key(), c.Name.Number)
		}
	}
	return nil
}
