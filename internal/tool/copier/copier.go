// Package copier copies the records of a topic to another topic, to a file, or from such a file. It works with any Kafka cluster.
//
// A copy to a topic can be repeated after any failure, and then neither loses nor duplicates a record. It uses no transaction, because
// most consumers would see the aborted records. It writes in rounds instead, and stores each round's plan in the target cluster before
// it sends the round. The next run finds the round's batches by their producer ID, and sends only the missing ones. See progress.
package copier

import (
	"context"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// Options configures a copy.
type Options struct {
	// Selection describes the range and the filter in the user's words. Two runs with the same source, target and Selection are one copy.
	Selection string
	// Match, if not nil, selects the records to copy. Its error ends the copy.
	Match                    func(*records.Record) (bool, error)
	KeySchemas, ValueSchemas SchemaUse
	IsDryRun                 bool // read and check everything, but change nothing
	// OnNote and OnWarning receive what the copy has decided, and what the user may have to act on. No two calls overlap.
	OnNote, OnWarning func(text string)

	reporting sync.Mutex
}

func (o *Options) report(to func(string), text string) {
	o.reporting.Lock()
	defer o.reporting.Unlock()
	to(text)
}

func (o *Options) note(format string, args ...any) { o.report(o.OnNote, fmt.Sprintf(format, args...)) }

func (o *Options) warn(format string, args ...any) {
	o.report(o.OnWarning, fmt.Sprintf(format, args...))
}

// Counts is the state of a copy. It may be read while the copy runs.
type Counts struct {
	Selected atomic.Int64 // offsets in the ranges to read; 0 if that is unknown
	Read     atomic.Int64 // records
	Written  atomic.Int64 // records that the target has acknowledged
	Bytes    atomic.Int64 // of their batches in a topic, or of their keys and values in a file
	Earlier  atomic.Int64 // records that earlier runs of this copy have written
	Schemas  atomic.Int64 // versions that were registered, or saved in a file
}

// A Source is a topic or a file. Each of its partitions has records with ascending offsets.
type Source interface {
	// Describe returns the topic that has or had the records.
	Describe() *Description
	// Catalog returns the schemas that the records use.
	Catalog() *schemaregistry.Catalog
	// Inspect completes the Description with the topic's subjects and the placement of its keys, where those are wanted.
	Inspect(ctx context.Context, subjects []string, wantsKeys bool) error
	// Select returns the offsets that the user has selected.
	Select() records.Selected
	// Read writes the records in the ranges to sink. A second call may only continue where the ranges of the first have ended.
	// It returns the error of ctx if that has ended the reading.
	Read(ctx context.Context, ranges map[int32]records.OffsetRange, sink records.Sink) error
}

// Description is what a copy keeps of a topic besides its records. It is stored in files, so its fields keep their meanings.
type Description struct {
	Topic string `json:"topic"`
	// ID tells this source from any other: it is a topic's ID, or a random one for a file.
	ID         string                   `json:"id"`
	ClusterID  string                   `json:"cluster_id"`
	TimeMs     int64                    `json:"time_ms"` // when the topic was read
	Partitions int                      `json:"partitions"`
	Replicas   int                      `json:"replicas"`
	Configs    *records.TopicConfigs    `json:"configs"` // null if the user could not read them
	Keys       records.KeyEvidence      `json:"keys"`
	Subjects   []schemaregistry.History `json:"subjects"`
}

// selectingSink is a records.Sink that counts records and passes on the selected ones.
type selectingSink struct {
	*Options
	counts *Counts
	read   int64 // since the last Flush
}

// selects fails with the error of Match.
func (s *selectingSink) selects(r *records.Record) (bool, error) {
	s.read++
	if s.Match == nil {
		return true, nil
	}
	return s.Match(r)
}

func (s *selectingSink) publishCount() {
	s.counts.Read.Add(s.read)
	s.read = 0
}

// countOffsets returns the size of the ranges, or 0 if one has no known end.
func countOffsets(ranges map[int32]records.OffsetRange) (count int64) {
	for _, r := range ranges {
		if r.To == unknownEnd {
			return 0
		}
		count += max(r.To-r.From, 0)
	}
	return count
}

// unknownEnd ends the ranges of a file.
const unknownEnd = math.MaxInt64
