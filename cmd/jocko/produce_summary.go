package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// progress returns the progress line of a running pipeline.
func progress(p *records.Pipeline, started time.Time) string {
	records, bytes := p.Sent.Load(), p.Bytes.Load()
	return fmt.Sprintf("sent %s, %s (%s)", client.Plural(records, "record"), config.HumanBytes(bytes),
		formatRate(records, bytes, time.Since(started)))
}

// summary returns the final totals of a pipeline.
func summary(p *records.Pipeline, started time.Time) string {
	records, bytes, took := p.Sent.Load(), p.Bytes.Load(), time.Since(started)
	return fmt.Sprintf(
		"sent %s, %s, to %s in %v (%s)",
		client.Plural(records, "record"),
		config.HumanBytes(bytes),
		p.Plan.Topic,
		took.Round(time.Millisecond),
		formatRate(records, bytes, took),
	)
}

// printResumeAdvice says how to continue a load that has failed, unless a repetition needs no change.
func printResumeAdvice(stderr io.Writer, p *records.Pipeline) {
	skip, repeated := p.Resume()
	if skip > p.Plan.Skip {
		fmt.Fprintf(stderr, "To continue after the records that were sent, repeat the command with --skip %d.\n", skip)
	}
	if repeated > 0 && p.Sent.Load() > 0 {
		fmt.Fprintf(stderr, "Up to %s after record %d may already be in the topic, and would then be there twice.\n",
			client.Plural(repeated, "record"), skip)
	}
}

// produceResult is what `produce` prints with --json.
type produceResult struct {
	Topic      string             `json:"topic"`
	Records    int64              `json:"records"` // that were acknowledged
	Bytes      int64              `json:"bytes"`   // of their keys and values
	Partitions []writtenPartition `json:"partitions"`
	Result     string             `json:"result"`         // sent or failed
	Skip       int64              `json:"skip,omitempty"` // the value of --skip that continues after a failure
}

// writtenPartition has the offsets of the first and the last record that were sent to a partition.
type writtenPartition struct {
	Partition   int32 `json:"partition"`
	FirstOffset int64 `json:"first_offset"`
	LastOffset  int64 `json:"last_offset"`
}

func newProduceResult(p *records.Pipeline, err error) produceResult {
	result := produceResult{Topic: p.Plan.Topic, Records: p.Sent.Load(), Bytes: p.Bytes.Load(), Partitions: []writtenPartition{}, Result: "sent"}
	for _, partition := range slices.Sorted(maps.Keys(p.Written)) {
		result.Partitions = append(result.Partitions, writtenPartition{partition, p.Written[partition].From, p.Written[partition].To - 1})
	}
	if err != nil {
		result.Result = "failed"
		result.Skip, _ = p.Resume()
	}
	return result
}
