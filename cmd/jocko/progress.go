package main

import (
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/term"

	"github.com/travisjeffery/jocko/internal/config"
)

// progressPeriod is how often the progress line is redrawn.
const progressPeriod = 500 * time.Millisecond

// isTerminal reports whether stream is a terminal.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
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
				fmt.Fprintf(w, "\r\x1b[K%s", line())
			case <-done:
				fmt.Fprint(w, "\r\x1b[K")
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
		line = "\r\x1b[K" + line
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
