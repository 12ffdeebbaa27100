package main

import (
	"fmt"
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
