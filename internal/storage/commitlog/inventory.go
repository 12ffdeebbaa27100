package commitlog

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A log directory's inventory lists the logs that have had records, so that startup can tell a removed partition
// directory from one that was never created (decision 0069). It has the format of an offset checkpoint, whose offsets
// are unused. Kafka ignores the file.
//
//	@ZUDE4yzYTTGfyvVMYrCnNg 12 0    topic ID, partition
//	orders 12 0                     a missing log whose topic ID is unknown
const inventoryFile = "jocko-log-inventory"

// inventoryKey identifies a log in the inventory. Unlike a name, a topic ID is never reused, so an entry that outlives
// its topic is harmless.
func inventoryKey(topicID protocol.UUID, partition int32) TP {
	return TP{Topic: "@" + topicID.String(), Partition: partition}
}

// inventoryEntry is the checkpointFile.offsetOf of the inventory.
func inventoryEntry(l *Log) record.Offset {
	// An offline log may not know its end.
	if max(l.End(), l.RecoveryPoint(), l.HighWatermark()) == 0 || l.TopicID() == (protocol.UUID{}) {
		return -1
	}
	return 0
}

// findMissingLogs compares the loaded logs with the inventory. If that is missing or corrupt, as after an upgrade, the
// logs in unlisted count as missing.
func (d *logDir) findMissingLogs(unlisted []TP) {
	listed := d.checkpointer.load(inventory)
	if listed == nil {
		for _, tp := range unlisted {
			d.missing[tp] = true
		}
		return
	}
	for _, l := range d.list() {
		delete(listed, l.tp)
		delete(listed, inventoryKey(l.TopicID(), l.tp.Partition))
	}
	for key := range listed {
		d.missing[key] = true
	}
}

// listMissing returns the inventory entries of the missing logs. They must outlast any number of restarts.
func (d *logDir) listMissing() (lines []tpOffset) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for key := range d.missing {
		lines = append(lines, tpOffset{tp: key})
	}
	return lines
}

// HadRecords reports whether a log directory had a log of the partition with records in an earlier run, and lacked it at
// startup. The log may be in another directory now. It is false once the log has been created again. It does no I/O.
func (d *Dirs) HadRecords(tp TP, topicID protocol.UUID) bool {
	return slices.ContainsFunc(d.dirs, func(dir *logDir) bool {
		dir.mu.Lock()
		defer dir.mu.Unlock()
		return len(dir.missing) > 0 && (dir.missing[tp] || dir.missing[inventoryKey(topicID, tp.Partition)])
	})
}

// RetainMissing forgets the missing logs, except those of the given partitions and topic IDs. The others were deleted,
// quarantined or moved just before a crash, or are no longer assigned to this broker.
func (d *Dirs) RetainMissing(topicIDs map[TP]protocol.UUID) {
	keep := make(map[TP]bool)
	for tp, id := range topicIDs {
		keep[tp] = true
		keep[inventoryKey(id, tp.Partition)] = true
	}
	for _, dir := range d.dirs {
		dir.mu.Lock()
		maps.DeleteFunc(dir.missing, func(key TP, _ bool) bool { return !keep[key] })
		dir.mu.Unlock()
	}
}

// forgetMissing records that a new log has replaced a missing one, if there was any.
func (d *Dirs) forgetMissing(tp TP, topicID protocol.UUID) {
	for _, dir := range d.dirs {
		dir.mu.Lock()
		if len(dir.missing) > 0 {
			delete(dir.missing, tp)
			delete(dir.missing, inventoryKey(topicID, tp.Partition))
		}
		dir.mu.Unlock()
	}
}
