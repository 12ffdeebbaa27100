package main

import (
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/term"

	"github.com/travisjeffery/jocko/internal/config"
)

// progressPeriod is how often the progress line is redrawn.
const progressPeriod = 500 * time.Millisecond

// isTerminal reports whether stream is a terminal.
func isTerminal(stream any) bool {
	f := streamFile(stream)
	return f != nil && term.IsTerminal(int(f.Fd()))
}

// showProgress periodically redraws a progress line until stop is called, which erases it. It does nothing if w is
// not a terminal.
func showProgress(w io.Writer, line func() string) (stop func()) {
	if !isTerminal(w) {
		return func() {}
	}
	done := make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		tick := time.NewTicker(progressPeriod)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				fmt.Fprint(w, eraseLine+escapeLine(line()))
			case <-done:
				fmt.Fprint(w, eraseLine)
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		drawing.Wait()
	})
}

// printAboveProgress prints a line that the progress line does not overwrite.
func printAboveProgress(w io.Writer, line string) {
	if isTerminal(w) {
		line = eraseLine + line
	}
	fmt.Fprintln(w, line)
}

// formatBar formats a fraction between 0 and 1 as a progress bar with a percentage.
func formatBar(done float64) string {
	const width = 20
	return fmt.Sprintf("[%-*s] %3.0f%%", width, strings.Repeat("=", int(done*width)), math.Floor(100*done))
}

// formatRate formats throughput in bytes and records per second.
func formatRate(records, bytes int64, d time.Duration) string {
	seconds := max(d.Seconds(), 1e-9)
	return fmt.Sprintf("%s/s, %.0f records/s", config.HumanBytes(int64(float64(bytes)/seconds)),
		float64(records)/seconds)
}

// showByteProgress shows the progress of a copy and its remaining time on a terminal until stop is called.
func showByteProgress(w io.Writer, done *atomic.Int64, total func() int64) (stop func()) {
	began := time.Now()
	return showProgress(w, func() string {
		n, all := done.Load(), total()
		fraction := min(float64(n)/float64(max(all, 1)), 1)
		line := fmt.Sprintf("%s %s of %s", formatBar(fraction), config.HumanBytes(n), config.HumanBytes(all))
		if n > 0 {
			line += ", ETA " + time.Duration(float64(time.Since(began))*(1-fraction)/fraction).Round(time.Second).String()
		}
		return line
	})
}

// showElapsed shows an activity and its duration on a terminal until stop is called.
func showElapsed(w io.Writer, activity string) (stop func()) {
	began := time.Now()
	return showProgress(w, func() string { return fmt.Sprintf("%s, %v", activity, time.Since(began).Round(time.Second)) })
}
