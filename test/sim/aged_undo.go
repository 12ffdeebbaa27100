package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// In this file, the operator deletes, trims, restores and replaces ordersTopic. Most actions do not wait for their effects, so the other
// actions and the faults meet deleted topics that wait for the bucket, and restores in progress. aged_undo_check.go has the checks.

// agedUndo is the state of a history that has ordersTopic.
type agedUndo struct {
	ledger *orderLedger
	// spoiled has the objects that the test has removed from the bucket or corrupted.
	spoiled []spoiledObject
	// trimmed has the highest offset that the operator has sent in DeleteRecords, for each partition.
	trimmed [2]map[metadata.TopicID]int64
	sources *sourceWatcher
}

type spoiledObject struct {
	archive.Object
	original []byte
}

func newAgedUndo() *agedUndo {
	return &agedUndo{ledger: newOrderLedger(), trimmed: [2]map[metadata.TopicID]int64{{}, {}}}
}

// chooseUndoActions returns the actions that a history with ordersTopic adds.
func (h *aged) chooseUndoActions() []func() {
	actions := []func(){h.deleteOrders, h.deleteOrders, h.trimOrders, h.trimOrders, h.rollBackOrders, h.rollBackOrders, h.disturbBucket}
	if h.r.IntN(2) == 0 {
		actions = append(actions, h.loseOrdersObject, h.loseOrdersObject, h.corruptAndDeleteOrders)
	}
	return actions
}

// findOrders returns the topic that has the name of ordersTopic, or nil.
func (h *aged) findOrders() *metadata.Topic { return h.latestImage().Topic(ordersTopic.name) }

// listOrdersTopics returns the topics that have, had or will have the name of ordersTopic.
func (h *aged) listOrdersTopics() []*metadata.Topic {
	img := h.latestImage()
	return slices.DeleteFunc(slices.Collect(img.Topics()), func(t *metadata.Topic) bool { return img.KnownName(t) != ordersTopic.name })
}

func (h *aged) isRestoringOrders() bool {
	return slices.ContainsFunc(h.listOrdersTopics(), func(t *metadata.Topic) bool { return h.image.IsRestoring(t.ID) })
}

// pollFor reports whether a condition comes true in time.
func pollFor(timeout time.Duration, isTrue func() bool) bool {
	for began := time.Now(); !isTrue(); time.Sleep(500 * time.Millisecond) {
		if time.Since(began) > timeout {
			return false
		}
	}
	return true
}

// callAnyMember sends a request to a random member, and logs the result.
func (h *aged) callAnyMember(what string, call func(*chaos.Client) error) {
	conn, err := h.pickMember().connect()
	if err == nil {
		defer conn.Close()
		conn.Timeout = 20 * time.Second
		err = call(conn)
	}
	h.Note("%s: %v", what, err)
}

// sendDeletion deletes a topic by its ID, so that a late duplicate of the request cannot delete the next topic of that name.
func (h *aged) sendDeletion(id metadata.TopicID) {
	h.callAnyMember(fmt.Sprintf("delete %s with the ID %v", ordersTopic.name, id), func(conn *chaos.Client) error {
		var rs protocol.DeleteTopicsResponse
		rq := &protocol.DeleteTopicsRequest{Topics: []protocol.DeleteTopicsRequestDeleteTopicState{{TopicId: id}}, TimeoutMs: 15_000}
		if err := conn.Call(rq, 6, &rs); err != nil {
			return err
		}
		return chaos.CodeError(rs.Responses[0].ErrorCode)
	})
}

// createOrders tries once to create ordersTopic, as a deployment would after a deletion.
func (h *aged) createOrders() {
	h.callAnyMember("create "+ordersTopic.name, func(conn *chaos.Client) error {
		var rs protocol.CreateTopicsResponse
		rq := &protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{{
			Name: ordersTopic.name, NumPartitions: ordersTopic.partitions, ReplicationFactor: ordersTopic.replicas,
			Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{{Name: "internal.segment.bytes", Value: new("2000")}},
		}}, TimeoutMs: 5000}
		if err := conn.Call(rq, 7, &rs); err != nil {
			return err
		}
		return chaos.CodeError(rs.Topics[0].ErrorCode)
	})
}

// interrupt sometimes restarts the controller's node or cuts the power, while an operation is in progress.
func (h *aged) interrupt() {
	switch m := h.Controller(); h.r.IntN(6) {
	case 0:
		h.cutAllPower()
	case 1:
		time.Sleep(upTo(h.r, time.Second))
		if m != nil && slices.Contains(h.members, m) && m.Up() && !hasExited(m) {
			h.stop(m)
			h.start(m)
		}
	}
}

// deleteOrders deletes the topic, perhaps twice. Then the operator undoes that, or a new topic takes the name, or both.
func (h *aged) deleteOrders() {
	deleted := h.findOrders()
	if deleted == nil {
		h.createOrders()
		return
	}
	if h.r.IntN(3) == 0 {
		h.disturbBucket()
	}
	for range 1 + h.r.IntN(2) {
		h.sendDeletion(deleted.ID)
	}
	isCreatedAgain := h.r.IntN(2) == 0
	if isCreatedAgain {
		h.createOrders()
	}
	h.interrupt()
	switch {
	case !isCreatedAgain:
		h.restoreOrders(&protocol.RestoreTopicsRequest{Topics: []string{ordersTopic.name}})
	case h.r.IntN(3) > 0 && h.latestImage().Visible().TopicByID(deleted.ID) == nil:
		time.Sleep(upTo(h.r, backupInterval))
		h.restoreOrders(&protocol.RestoreTopicsRequest{Topics: []string{deleted.ID.String()}, NewName: ordersTopic.name, Replace: true})
	}
	if h.findOrders() == nil {
		h.createOrders()
	}
}

// trimOrders deletes some or all records of each partition, perhaps twice, and sometimes returns to the checkpoint that has them.
func (h *aged) trimOrders() {
	topic := h.findOrders()
	if topic == nil {
		h.createOrders()
		return
	}
	if h.r.IntN(3) == 0 {
		h.disturbBucket()
	}
	for range 1 + h.r.IntN(2) {
		for index := range ordersTopic.partitions {
			h.Note("trim %s-%d: %v", ordersTopic.name, index, h.sendTrim(topic, chaos.TP(ordersTopic.name, index)))
		}
		time.Sleep(upTo(h.r, backupInterval))
	}
	h.interrupt()
	if h.r.IntN(3) > 0 {
		return
	}
	time.Sleep(backupInterval)
	for _, c := range slices.Backward(h.readCheckpoints()) {
		if c.Name.IsUntrimmed {
			h.restoreOrders(&protocol.RestoreTopicsRequest{Topics: []string{ordersTopic.name}, Checkpoint: c.Name.Number, Replace: true})
			return
		}
	}
}

func (h *aged) sendTrim(topic *metadata.Topic, tp chaos.Partition) error {
	leader := topic.Partitions[tp.Index].Leader
	if leader == metadata.NoLeader {
		return protocol.ErrLeaderNotAvailable
	}
	conn, err := h.pool[leader-1].connect()
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = 15 * time.Second
	offset, err := conn.EndOffset(tp, false)
	if err != nil {
		return err
	}
	offset = []int64{offset, h.r.Int64N(offset + 1)}[h.r.IntN(2)]
	h.Note("%v is trimmed to %d", tp, offset)
	for _, t := range h.listOrdersTopics() { // A replacement may take the name before the request arrives.
		h.undo.trimmed[tp.Index][t.ID] = max(h.undo.trimmed[tp.Index][t.ID], offset)
	}
	_, err = conn.DeleteRecords(tp, offset)
	l := h.undo.ledger
	l.update(func() { l.trimmedTo = l.last })
	return err
}

// rollBackOrders replaces the topic with its state in one of the last checkpoints.
func (h *aged) rollBackOrders() {
	checkpoints := h.readCheckpoints()
	if len(checkpoints) == 0 {
		return
	}
	c := checkpoints[len(checkpoints)-1-h.r.IntN(min(len(checkpoints), 3))]
	h.restoreOrders(&protocol.RestoreTopicsRequest{Topics: []string{ordersTopic.name}, Checkpoint: c.Name.Number, Replace: true})
}

// restoreOrders begins a restore amid the faults, and then cancels it, repeats it or leaves it running. A restore that does not complete
// must leave the live topic in place, and a repeated command must not replace the topic again.
func (h *aged) restoreOrders(req *protocol.RestoreTopicsRequest) {
	if h.isRestoringOrders() {
		h.cancelOrdersRestore()
	}
	live := h.findOrders()
	isReplacing := req.Replace && live != nil && !h.image.IsRestoring(live.ID)
	defer func() {
		if isReplacing && h.findOrders() == nil {
			h.abort("the restore %+v has deleted the live topic %s, and no topic has taken its place", req, ordersTopic.name)
		}
	}()
	if !h.beginRestore(req) {
		return
	}
	h.interrupt()
	switch h.r.IntN(4) {
	case 0:
		h.cancelOrdersRestore()
	case 1:
		h.sendRestore(req)
	case 2, 3:
		if pollFor(30*time.Second, func() bool { return !h.isRestoringOrders() }) {
			h.repeatRestore(req)
		}
	}
}

// beginRestore sends a request until the cluster accepts it, for a short time. It confirms the topic to discard if the cluster asks for that.
func (h *aged) beginRestore(req *protocol.RestoreTopicsRequest) (isAccepted bool) {
	for range 4 {
		resp := h.sendRestore(req)
		switch {
		case resp == nil, resp.IsEarly:
			time.Sleep(2 * time.Second)
		case len(resp.Blockers) == 0:
			return true
		case len(resp.Topics) > 0 && resp.Topics[0].DiscardableId != metadata.TopicID{}:
			req.DiscardedIds = []protocol.UUID{resp.Topics[0].DiscardableId}
		default:
			return false
		}
	}
	return false
}

// sendRestore returns nil after an error.
func (h *aged) sendRestore(req *protocol.RestoreTopicsRequest) (resp *protocol.RestoreTopicsResponse) {
	l := h.undo.ledger
	l.update(func() { l.restoredTo = l.last })
	err := h.run(fmt.Sprintf("restore %+v", req), func(_ context.Context, adm client.Client) (err error) {
		ctx, cancel := context.WithTimeout(h.t.Context(), 30*time.Second)
		defer cancel()
		resp, err = client.SendBackupOperation[*protocol.RestoreTopicsResponse](ctx, adm, req)
		return err
	})
	if err == nil {
		h.Note("%+v", resp)
	}
	return resp
}

// repeatRestore sends a request again after its restore has ended, and after the producers have written to the restored topic.
func (h *aged) repeatRestore(req *protocol.RestoreTopicsRequest) {
	time.Sleep(upTo(h.r, 2*backupInterval))
	restored := h.findOrders()
	if restored == nil {
		return
	}
	earlier := h.image.LastBegunRestore(restored.ID)
	if earlier == nil || req.Checkpoint != 0 && earlier.Checkpoint != req.Checkpoint {
		return // A late duplicate of an earlier request has canceled or replaced the restore.
	}
	if resp := h.sendRestore(req); resp != nil && len(resp.Blockers) == 0 && resp.Topics[0].ReplacedId == restored.ID {
		h.abort("the repeated restore %+v discards the topic that it has restored", req)
	}
}

func (h *aged) cancelOrdersRestore() {
	_ = h.run("cancel the restore of "+ordersTopic.name, func(ctx context.Context, adm client.Client) error { // A later action tries again.
		_, err := client.SendBackupOperation[*protocol.CancelRestoreResponse](ctx, adm, &protocol.CancelRestoreRequest{Topics: []string{ordersTopic.name}})
		return err
	})
}

// loseOrdersObject removes an object from the bucket. The cluster would notice that only after a day.
func (h *aged) loseOrdersObject() {
	if o, isFound := h.spoilObject(); isFound {
		h.Note("the bucket loses %s", o.Key())
		chaos.Must(h.t, h.bucket.direct.Delete(h.t.Context(), o.Key()))
	}
}

// corruptAndDeleteOrders corrupts an object, tries a rollback that needs it, and deletes the topic. The bucket works meanwhile, because
// the cluster reads only as many objects of a deleted topic as it can within a few seconds.
func (h *aged) corruptAndDeleteOrders() {
	h.settle()
	h.bucket.heal()
	time.Sleep(2 * backupInterval)
	topic := h.findOrders()
	o, isFound := h.spoilObject()
	if !isFound {
		return
	}
	corrupt := slices.Clone(o.original)
	corrupt[h.r.IntN(len(corrupt))] ^= 1 << h.r.IntN(8)
	h.Note("the bucket has corrupted %s", o.Key())
	putObject(h.t, h.bucket.direct, o.Key(), corrupt)
	h.rollBackOrders()
	h.settle()
	h.await("the topic with the corrupt object is removed", func() error {
		h.sendDeletion(topic.ID)
		if h.latestImage().TopicByID(topic.ID) != nil {
			return errors.New("the metadata has it")
		}
		return nil
	})
	h.createOrders()
	h.disturbBucket()
}

// spoilObject chooses an object of the live topic that only records on the disks depend on, and enters it in agedUndo.spoiled.
func (h *aged) spoilObject() (_ spoiledObject, isFound bool) {
	checkpoints, topic := h.readCheckpoints(), h.findOrders()
	if len(checkpoints) == 0 || topic == nil || h.isRestoringOrders() { // A replacement may delete the topic at any moment.
		return spoiledObject{}, false
	}
	c := checkpoints[len(checkpoints)-1]
	saved, index := c.TopicsByID()[topic.ID], h.r.IntN(int(ordersTopic.partitions))
	trim := h.image.Trim(topic.ID, int32(index))
	if saved == nil || trim != nil && trim.ReleasedTo < trim.Start { // A round may have checked the objects of that trim already.
		return spoiledObject{}, false
	}
	id := archive.TopicVersion{Topic: saved, Checkpoint: c}.ChainID(index)
	objects, _ := saved.Partitions[index].Chain.Resolve(id, h.listObjects(id.Backup)[id]) // An earlier action may have left a hole.
	first := h.undo.trimmed[index][topic.ID]
	for _, earlier := range checkpoints { // A restore of trimmed records, which no disk has, needs all objects of their checkpoint.
		if t := earlier.TopicsByID()[topic.ID]; t != nil && earlier.Name.IsUntrimmed {
			first = max(first, t.Partitions[index].Chain.End)
		}
	}
	objects = slices.DeleteFunc(objects, func(o archive.Object) bool { return o.First < max(first, saved.Partitions[index].Chain.Start) })
	if len(objects) == 0 {
		return spoiledObject{}, false
	}
	o := spoiledObject{Object: objects[h.r.IntN(len(objects))]}
	o.original = getObject(h.t, h.bucket.direct, o.Key())
	h.undo.spoiled = append(h.undo.spoiled, o)
	return o, true
}
