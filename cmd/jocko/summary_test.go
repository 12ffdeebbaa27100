package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/records"
)

func TestSummaryOfPipeline(t *testing.T) {
	p := records.Pipeline{Plan: &records.Plan{Topic: "t"}}
	p.Sent.Store(1)
	p.Bytes.Store(2000)
	if got := summary(&p, time.Now().Add(-time.Second)); !strings.HasPrefix(got,
		"sent 1 record, 2.0 kB, to t in 1") ||
		!bytes.Contains([]byte(got), []byte("kB/s")) {
		t.Errorf("got %q", got)
	}
}
