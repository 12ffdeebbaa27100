package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// The backup's model (decision 0079) has one partition, of which it sees only the leader's committed records. Package archive
// compares and resolves positions and selects the garbage. The steps of leaders and controllers are restated here.

// The events that a budget limits in the backup's model.
const (
	appends          kind = iota
	checkpoints           // rounds that end with one
	cleanElections        // the deposed leader continues
	uncleanElections      // likewise
	powerLosses
	latePuts    // time out, and succeed at any later time
	lateActions // delayed responses, and collections by a deposed controller
	cleanings   // the first compacts, and the second purges
	rewrites    // chains that have twice the log's size
	retentions
	exclusions // the topic is deleted, or gets backup.enable=false
	lostObjects
	clusterCopies
)

// Every history begins with a value and its tombstone, which also stand for an aborted record and its marker.
const valueOffset, tombstoneOffset = 0, 1

// A history has the leader epoch of each offset, which identifies its record, or 0.
type history [3]int8

type partitionLog struct {
	epochs                history
	start, end, flushed   int8
	compactedTo, purgedTo int8
}

// read returns the records that the cleaner has left in a range.
func (l *partitionLog) read(first, end int8) (h history) {
	copy(h[first:end], l.epochs[first:end])
	if l.compactedTo > 0 {
		h[valueOffset] = 0
	}
	if l.purgedTo > 0 {
		h[tombstoneOffset] = 0
	}
	return h
}

func (l *partitionLog) truncate(end int8) {
	l.end = end
	clear(l.epochs[end:])
}

// A position is a compact archive.Chain.
type position struct {
	number, start, end, lastObject int8
	source                         history // the uploader's log. The protocol knows only its last epoch.
}

func (p position) chain() archive.Chain {
	return archive.Chain{Number: int64(p.number), Start: int64(p.start), End: int64(p.end), LastObject: int64(p.lastObject)}
}

// An uploader is a leader in one epoch. The zero value is none.
type uploader struct {
	epoch, index       int8 // index is that of its metadata
	log                partitionLog
	uploaded, reported position
	purgedAtStart      int8 // the log's purgedTo when it began its chain
	mustBegin          bool
}

type uploadResponse struct {
	epoch    int8
	position position
}

type backupCluster struct {
	leader, deposed uploader // the leader's metadata is the newest
	delayed         uploadResponse
	record          position
	isBroken        bool
	isExcluded      bool
	hasLostRecords  bool // in an unclean election
	claimed, nonce  int8
}

type presence uint8

const (
	unused presence = iota
	inFlight
	stored
	deleted
)

type storedObject struct {
	presence                    presence
	chain, first, end, previous int8
	records                     history
}

type storedCheckpoint struct {
	presence      presence
	number, index int8
	hasPartition  bool
	position      position
	// isVoid is set if it arrived after its expiry, or after another cluster had written that number.
	isVoid bool
}

// In a backupState, the index of an object is its ID, and that of a checkpoint is its nonce.
type backupState struct {
	clusters    [2]backupCluster // the second is a copy of the first
	objects     [20]storedObject
	checkpoints [8]storedCheckpoint
	lastObject  int8
	lastNonce   int8
	lastEpoch   int8
	expiredTo   int8 // exclusive
	brokenChain int8 // the chain that has lost an object, or 0
}

func (s *backupState) listObjects(chain int8) []archive.Object {
	return listStored(s.objects[:s.lastObject+1], chain)
}

func listStored(objects []storedObject, chain int8) (listed []archive.Object) {
	for id, o := range objects {
		if o.presence == stored && o.chain == chain {
			listed = append(listed, archive.Object{First: int64(o.first), End: int64(o.end), ID: int64(id), Previous: int64(o.previous)})
		}
	}
	return listed
}

// listCheckpoints returns the oldest first.
func (s *backupState) listCheckpoints() []*storedCheckpoint {
	listed := make([]*storedCheckpoint, 0, len(s.checkpoints))
	for i := range s.checkpoints {
		if s.checkpoints[i].presence == stored {
			listed = append(listed, &s.checkpoints[i])
		}
	}
	slices.SortStableFunc(listed, func(a, b *storedCheckpoint) int { return cmp.Compare(a.number, b.number) })
	return listed
}

func (s *backupState) resolve(p position) ([]archive.Object, error) {
	return p.chain().Resolve(archive.ChainID{}, s.listObjects(p.number))
}

// checkRestore returns why a restore of p does not yield a history, or "".
func (s *backupState) checkRestore(p position, want history) string {
	objects, err := s.resolve(p)
	if err != nil {
		return "a retained checkpoint lacks an object"
	}
	var got history
	for _, o := range objects {
		copy(got[o.First:o.End], s.objects[o.ID].records[o.First:o.End])
	}
	clear(got[:p.start])
	for offset := p.start; offset < p.end; offset++ {
		switch {
		case got[offset] == want[offset]:
		case got[offset] != 0:
			return "a checkpoint mixes two histories"
		case offset == tombstoneOffset && got[valueOffset] != 0:
			return "a deleted key returns"
		case offset > tombstoneOffset || p.end <= tombstoneOffset:
			return "a checkpoint lacks a record"
		}
	}
	return ""
}

func (s *backupState) checkRetained() string {
	for _, c := range s.checkpoints {
		if c.presence != stored || c.isVoid || c.position.number == s.brokenChain {
			continue
		}
		if violation := s.checkRestore(c.position, c.position.source); violation != "" {
			return violation
		}
	}
	return ""
}

// checkSettled returns why the bucket has more or less than the log, or "". It has only the newest checkpoint.
func (s *backupState) checkSettled(c *backupCluster) string {
	newest := s.checkpoints[c.nonce].position
	needed, err := s.resolve(newest)
	if !c.isExcluded && (err != nil || newest.end != c.leader.log.end || s.checkRestore(newest, c.leader.log.epochs) != "") {
		return "the backup never catches up"
	}
	for id, o := range s.objects {
		isNeeded := slices.ContainsFunc(needed, func(n archive.Object) bool { return n.ID == int64(id) })
		// The collector cannot distinguish these from uploads in progress, until the partition's position passes them.
		isAhead := !c.isExcluded && (o.chain > newest.number || o.chain == newest.number && o.first >= newest.end)
		if o.presence == stored && !isNeeded && !isAhead {
			return fmt.Sprintf("garbage stays: %+v", o)
		}
	}
	return ""
}
