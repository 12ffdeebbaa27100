package main

import (
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

const (
	brokers    = 3
	maxRecords = 2
	maxEpochs  = 6 // leader epoch entries per log
)

// A state holds everything that the next steps depend on. It has no pointers, so it can be copied and compared.
// Brokers are numbered from 0 here and from 1 elsewhere. Epochs start at 1; 0 means none.
type state struct {
	newest    uint16 // the controller's version of the metadata: an index of versions.all
	remaining budget
	// recordEpochs holds the leader epoch of each record, indexed by record number minus 1.
	recordEpochs [maxRecords]uint8
	// committed holds the record committed at each offset, or 0.
	committed [maxRecords]uint8
	nodes     [brokers]node
}

const (
	running = iota // and registered
	crashed
	stopped // after a clean shutdown
)

// A node is one broker: its process, log and in-memory state.
type node struct {
	process uint8
	version uint16            // the metadata version that it has applied
	log     [maxRecords]uint8 // records by offset
	end     uint8
	hw      uint8
	flushed uint8            // the offset below which a crash loses nothing; always 0 outside the durable mode
	epochs  [maxEpochs]uint8 // leader epoch<<2 | start
	volumes volumes

	// leader state
	start     uint8
	followers [brokers]followerState
	proposed  set
	inFlight  bool
	uncertain bool
	// pending is the in-flight proposal, and lost is one that timed out.
	pending, lost proposal

	response fetchResponse // in-flight response to the follower's last fetch
}

// volumes describes a broker's two volumes, each of which is a log directory. The log of the attached one is in node.
type volumes struct {
	attached uint8 // 0 or 1
	noLog    bool  // the attached volume is new, and the broker has not created a log in it
	detached detachedLog
}

// detachedLog is the log on the volume that is not attached.
type detachedLog struct {
	exists bool
	log    [maxRecords]uint8
	end    uint8
	hw     uint8
	epochs [maxEpochs]uint8
}

// A set of brokers has a bit for each.
type set uint8

func (s set) has(id uint8) bool { return s&(1<<id) != 0 }

// followerState is the leader's view of a follower.
type followerState struct {
	known   bool
	lagging bool  // behind for longer than replica.lag.time.max.ms
	end     int8  // -1: it hasn't fetched
	epoch   uint8 // broker epoch
}

// proposal is an AlterPartition request.
type proposal struct {
	isr            set // empty: there is no request
	leaderEpoch    uint8
	partitionEpoch uint8
	epochs         [brokers]uint8 // broker epochs
}

// fetchResponse is the leader's response to a follower.
type fetchResponse struct {
	epoch          uint8 // leader epoch of the request; 0 if there is no response
	at             uint8 // fetch offset
	records        [maxRecords]uint8
	count          uint8
	hw             uint8
	diverging      int8  // diverging end offset, or -1
	divergingEpoch uint8 // the leader's epoch that ends there
}

// disk is a node's log, as the protocol sees it: it implements isr.Log.
type disk struct {
	records [maxRecords]uint8
	end     record.Offset
	hw      record.Offset
	flushed record.Offset
	epochs  epochs.Cache
}

func (d *disk) Start() record.Offset                { return 0 }
func (d *disk) End() record.Offset                  { return d.end }
func (d *disk) HighWatermark() record.Offset        { return d.hw }
func (d *disk) UpdateHighWatermark(o record.Offset) { d.hw = o }
func (d *disk) LatestEpoch() record.LeaderEpoch     { return d.epochs.Latest() }

func (d *disk) EpochEnd(e record.LeaderEpoch) (record.LeaderEpoch, record.Offset) {
	return d.epochs.End(e, d.end)
}

func (d *disk) AssignEpochStart(e record.LeaderEpoch, o record.Offset) {
	if e >= d.epochs.Latest() {
		d.epochs.Assign(e, o)
	}
}

// append adds a record written in epoch e, as commitlog.Log does.
func (d *disk) append(r uint8, e record.LeaderEpoch) {
	if e != d.epochs.Latest() {
		d.epochs.Assign(e, d.end)
	}
	d.records[d.end] = r
	d.end++
}

// truncate truncates the log, as commitlog.Log does.
func (d *disk) truncate(to record.Offset) {
	for d.end > to {
		d.end--
		d.records[d.end] = 0
	}
	d.hw = min(d.hw, d.end)
	d.flushed = min(d.flushed, d.end)
	d.epochs.TruncateEnd(to)
}

// load reads the disk of a node into d.
func (d *disk) load(n *node) {
	d.records, d.end, d.hw = n.log, record.Offset(n.end), record.Offset(n.hw)
	d.flushed = record.Offset(n.flushed)
	d.epochs.Entries = d.epochs.Entries[:0]
	for _, e := range n.epochs {
		if e != 0 {
			d.epochs.Entries = append(d.epochs.Entries, epochs.Entry{
				Epoch: record.LeaderEpoch(e >> 2), Start: record.Offset(e & 3),
			})
		}
	}
}

// save writes d back to a node.
func (d *disk) save(n *node) {
	n.log, n.end, n.hw = d.records, uint8(d.end), uint8(d.hw)
	n.flushed = uint8(d.flushed)
	n.epochs = [maxEpochs]uint8{}
	for i, e := range d.epochs.Entries {
		n.epochs[i] = uint8(e.Epoch)<<2 | uint8(e.Start)
	}
}
