package restart

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/test/chaos"
)

// txn picks a transactional producer. If open is set, it must have an open transaction.
func (w *Workload) txn(open bool) (string, *txnModel, error) {
	var names []string
	for name, x := range w.m.txns {
		if !open || x.current != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	name, err := pickOne(w, names)
	return name, w.m.txns[name], err
}

// initTxn creates a transactional producer or bumps its epoch, which aborts any open transaction.
func (w *Workload) initTxn() error {
	name := fmt.Sprint("txn-", w.rnd.IntN(6))
	x := w.m.txns[name]
	if x == nil {
		x = &txnModel{v1: w.rnd.IntN(3) == 0, timeout: 600_000 + int32(w.rnd.IntN(1000))}
	}
	w.touched = "txn " + name
	w.logOp("init transactional producer %s (old: %t)", name, x.v1)
	rq := kmsg.NewPtrInitProducerIDRequest()
	rq.Version, rq.TransactionalID, rq.TransactionTimeoutMillis = 4, &name, x.timeout
	rs, err := callWithRetry[*kmsg.InitProducerIDResponse](w.s, rq)
	if err != nil {
		return fmt.Errorf("init %s: %w", name, err)
	}
	if known := w.m.txns[name]; known == nil && slices.Contains(w.producerIDs(), rs.ProducerID) {
		return fmt.Errorf("init %s: producer id %d is given out twice", name, rs.ProducerID)
	}
	if x.current != nil {
		w.end(x, false)
	}
	x.producerModel = producerModel{
		id: rs.ProducerID, epoch: rs.ProducerEpoch,
		seq: map[chaos.Partition]int32{},
	}
	x.state, w.m.txns[name] = "Empty", x
	return nil
}

// open begins a transaction in the model, if none is open.
func (x *txnModel) open() {
	if x.current == nil {
		x.current, x.parts, x.pending, x.state = &transaction{}, map[chaos.Partition]bool{},
			map[string]offsets{}, "Ongoing"
	}
}

func (w *Workload) produceTxn() error {
	name, x, err := w.txn(false)
	if err != nil {
		return err
	}
	tp, t, l, err := w.pickPartition()
	if err != nil {
		return err
	}
	if x.v1 && (x.current == nil || !x.parts[tp]) {
		at := kmsg.NewAddPartitionsToTxnRequestTopic()
		at.Topic, at.Partitions = tp.Topic, []int32{tp.Index}
		rq := kmsg.NewPtrAddPartitionsToTxnRequest()
		rq.Version, rq.TransactionalID, rq.ProducerID, rq.ProducerEpoch, rq.Topics = 3, name, x.id,
			x.epoch, append(rq.Topics, at)
		if _, err := callWithRetry[*kmsg.AddPartitionsToTxnResponse](w.s, rq); err != nil {
			return fmt.Errorf("add %v to the transaction of %s: %w", tp, name, err)
		}
	}
	x.open()
	x.parts[tp] = true
	es := w.batch(t, x.id, x.epoch, x.seq[tp])
	if err := w.write(tp, t, l, es, x.current, name, x.v1); err != nil {
		return err
	}
	x.seq[tp] += int32(len(es))
	return nil
}

// commitInTxn commits offsets of a group in a transaction.
func (w *Workload) commitInTxn() error {
	name, x, err := w.txn(false)
	if err != nil {
		return err
	}
	group := fmt.Sprint("simple-", w.rnd.IntN(4))
	o, err := w.randomOffsets()
	if err != nil {
		return err
	}
	w.logOp("commit %d offsets of %s in the transaction of %s", len(o), group, name)
	rq := kmsg.NewPtrTxnOffsetCommitRequest()
	rq.Version, rq.TransactionalID, rq.Group, rq.ProducerID, rq.ProducerEpoch, rq.Generation = 5,
		name, group, x.id, x.epoch, -1
	if x.v1 {
		rq.Version = 3
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.Version, add.TransactionalID, add.ProducerID, add.ProducerEpoch, add.Group = 3, name,
			x.id, x.epoch, group
		if _, err := callWithRetry[*kmsg.AddOffsetsToTxnResponse](w.s, add); err != nil {
			return fmt.Errorf("add the offsets of %s to the transaction of %s: %w", group, name,
				err)
		}
	}
	for _, tp := range o.partitions() {
		p := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.LeaderEpoch, p.Metadata = tp.Index, o[tp].offset,
			o[tp].leaderEpoch, ref(o[tp].metadata)
		t := kmsg.NewTxnOffsetCommitRequestTopic()
		t.Topic, t.Partitions = tp.Topic, append(t.Partitions, p)
		rq.Topics = append(rq.Topics, t)
	}
	if _, err := callWithRetry[*kmsg.TxnOffsetCommitResponse](w.s, rq); err != nil {
		return fmt.Errorf("commit offsets of %s in the transaction of %s: %w", group, name, err)
	}
	x.open()
	if x.pending[group] == nil {
		x.pending[group] = offsets{}
	}
	maps.Copy(x.pending[group], o)
	w.m.group(group, "simple")
	return nil
}

func (w *Workload) endTxn() error {
	name, x, err := w.txn(true)
	if err != nil {
		return err
	}
	commit := w.rnd.IntN(3) > 0
	w.logOp("end the transaction of %s, commit %t", name, commit)
	rq := kmsg.NewPtrEndTxnRequest()
	rq.Version, rq.TransactionalID, rq.ProducerID, rq.ProducerEpoch, rq.Commit = 5, name, x.id,
		x.epoch, commit
	if x.v1 {
		rq.Version = 3
	}
	rs, err := callWithRetry[*kmsg.EndTxnResponse](w.s, rq)
	if err != nil {
		return fmt.Errorf("end the transaction of %s: %w", name, err)
	}
	w.end(x, commit)
	if !x.v1 {
		if rs.ProducerID != x.id || rs.ProducerEpoch <= x.epoch {
			return fmt.Errorf("end the transaction of %s: the coordinator returned %d/%d after %d/%d", name, rs.ProducerID, rs.ProducerEpoch, x.id, x.epoch)
		}
		x.epoch, x.seq = rs.ProducerEpoch, map[chaos.Partition]int32{}
	}
	return w.awaitEnd()
}

// end ends a transaction in the model: a marker goes to each partition.
func (w *Workload) end(x *txnModel, commit bool) {
	x.current.ended, x.current.committed = true, commit
	x.state = "CompleteAbort"
	marker := logEntry{control: abortMarker, producer: x.id}
	if commit {
		x.state, marker.control = "CompleteCommit", commitMarker
	}
	for tp := range x.parts {
		l := w.m.topics[tp.Topic].parts[tp.Index]
		delete(l.open, x.id)
		l.add([]logEntry{marker}, nil)
	}
	if commit {
		for group, o := range x.pending {
			committed := w.m.group(group, "simple").offsets
			for tp, c := range o {
				if was, found := committed[tp]; !found || was.commitSeq < c.commitSeq {
					committed[tp] = c
				}
			}
		}
	}
	x.current, x.parts, x.pending = nil, nil, nil
}

// awaitEnd waits until all markers are written, so that the next record's offset is known.
func (w *Workload) awaitEnd() error {
	o := &observer{s: w.s, d: newObservation()}
	if err := o.awaitTransactions(); err != nil {
		return err
	}
	return nil
}
