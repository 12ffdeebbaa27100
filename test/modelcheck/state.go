package main

import (
	"github.com/travisjeffery/jocko/internal/commitlog/epochs"
	"github.com/travisjeffery/jocko/internal/record"
)

const (
	brokers    = 3
	maxRecords = 2
	maxEpochs  = 6 // entries of one log's leader epochs
)

// A state is everything that the protocol's next steps depend on. It holds no pointers, so that it can be
// copied and compared. A broker is a number from 0 on here, and that number plus 1 everywhere else. Epochs
// begin at 1; 0 is none.
type state struct {
	newest uint16 // the controller's version of the metadata: an index of versions.all
	left   budget
	// wrote holds the leader epoch that each record was written in, by the record's number less 1.
	wrote [maxRecords]uint8
	// committed holds the record that a high watermark has passed at each offset; 0: none has yet.
	committed [maxRecords]uint8
	nodes     [brokers]node
}

const (
	running = iota // and registered
	crashed
	stopped // in order
)

// A node is one broker: its process, its log, and what it knows.
type node struct {
	process uint8
	version uint16            // of the metadata, which it acts by
	log     [maxRecords]uint8 // records by offset
	end     uint8
	hw      uint8
	epochs  [maxEpochs]uint8 // leader epoch<<2 | start

	// of a leader
	start    uint8
	others   [brokers]other
	proposed set
	asked    bool
	doubtful bool
	// ask is the proposal under way, lost one that the leader gave up.
	ask, lost ask

	answer answer // to the last fetch of a follower, on its way
}

// A set of brokers has a bit for each.
type set uint8

func (s set) has(id uint8) bool { return s&(1<<id) != 0 }

// other is what a leader knows of another replica.
type other struct {
	known bool
	late  bool  // it has been without something for longer than replica.lag.time.max.ms
	end   int8  // -1: it hasn't fetched
	epoch uint8 // of its broker
}

// ask is an AlterPartition request.
type ask struct {
	isr            set // empty: there is no request
	leaderEpoch    uint8
	partitionEpoch uint8
	epochs         [brokers]uint8 // of the brokers
}

// answer is what a leader tells a follower.
type answer struct {
	epoch     uint8 // the leader epoch it was asked in; 0: there is no answer
	at        uint8 // the follower's end
	records   [maxRecords]uint8
	count     uint8
	hw        uint8
	diverging int8  // where the logs part, -1: nowhere
	partEpoch uint8 // the leader's epoch that ends there
}

// disk is a node's log, as the protocol sees it: it implements isr.Log.
type disk struct {
	records [maxRecords]uint8
	end     record.Offset
	hw      record.Offset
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

// append adds a record that the leader of an epoch wrote, as commitlog.Log does.
func (d *disk) append(r uint8, e record.LeaderEpoch) {
	if e != d.epochs.Latest() {
		d.epochs.Assign(e, d.end)
	}
	d.records[d.end] = r
	d.end++
}

// truncate cuts the log, as commitlog.Log does.
func (d *disk) truncate(to record.Offset) {
	for d.end > to {
		d.end--
		d.records[d.end] = 0
	}
	d.hw = min(d.hw, d.end)
	d.epochs.TruncateEnd(to)
}

// load reads the disk of a node into d.
func (d *disk) load(n *node) {
	d.records, d.end, d.hw = n.log, record.Offset(n.end), record.Offset(n.hw)
	d.epochs.Entries = d.epochs.Entries[:0]
	for _, e := range n.epochs {
		if e != 0 {
			d.epochs.Entries = append(d.epochs.Entries, epochs.Entry{
				Epoch: record.LeaderEpoch(e >> 2), Start: record.Offset(e & 3),
			})
		}
	}
}

// save writes it back.
func (d *disk) save(n *node) {
	n.log, n.end, n.hw = d.records, uint8(d.end), uint8(d.hw)
	n.epochs = [maxEpochs]uint8{}
	for i, e := range d.epochs.Entries {
		n.epochs[i] = uint8(e.Epoch)<<2 | uint8(e.Start)
	}
}
