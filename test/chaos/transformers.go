package chaos

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Transformers runs one client process per transactional ID and replaces each one that exits.
type Transformers struct {
	t       *testing.T
	config  TransformerConfig
	history *TransactionHistory

	mu       sync.Mutex
	closing  bool
	run      int32
	slots    []*transformerProcess        // the present process of each transactional id
	alive    map[*transformerProcess]bool // all running processes, including replaced ones
	paused   map[*transformerProcess]*time.Timer
	counts   map[string]int // output lines by first word
	failures []string       // the last errors that ended processes
	wg       sync.WaitGroup
}

// transformerProcess is one run of a client process.
type transformerProcess struct {
	slot  int
	cmd   *exec.Cmd
	stdin io.Closer
	log   *LogBuffer
}

// NewTransformers starts a process for each slot.
func NewTransformers(t *testing.T, o TransformerConfig, b *TransactionHistory,
	slots int,
) *Transformers {
	f := &Transformers{
		t: t, config: o, history: b, slots: make([]*transformerProcess, slots),
		alive: map[*transformerProcess]bool{}, paused: map[*transformerProcess]*time.Timer{},
		counts: map[string]int{},
	}
	t.Cleanup(f.killAll)
	for i := range slots {
		f.start(i)
	}
	return f
}

// start starts a process for a slot.
func (f *Transformers) start(slot int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closing {
		return
	}
	o := f.config
	f.run++
	o.Run, o.TransactionalID = f.run, fmt.Sprintf("%s-%d", o.Group, slot)
	c, stdout, err := startTransformer(o)
	if err != nil {
		f.t.Errorf("client failed to start: %v", err)
		return
	}
	c.slot = slot
	f.slots[slot], f.alive[c] = c, true
	f.wg.Go(func() { f.readOutput(c, stdout) })
}

func startTransformer(o TransformerConfig) (*transformerProcess, io.Reader, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, nil, err
	}
	env, err := json.Marshal(o)
	if err != nil {
		return nil, nil, err
	}
	c := &transformerProcess{cmd: exec.Command(self), log: new(LogBuffer)}
	c.cmd.Env = append(os.Environ(), transformerVariable+"="+string(env))
	c.cmd.Stderr = c.log
	stdin, err := c.cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	c.stdin = stdin
	stdout, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	return c, stdout, c.cmd.Start()
}

// readOutput records a process's output until it exits, then starts a replacement.
func (f *Transformers) readOutput(c *transformerProcess, stdout io.Reader) {
	for s := bufio.NewScanner(stdout); s.Scan(); {
		f.readLine(s.Text())
	}
	_ = c.cmd.Wait() // however it ended
	c.stdin.Close()
	f.mu.Lock()
	delete(f.alive, c)
	if timer := f.paused[c]; timer != nil {
		timer.Stop()
		delete(f.paused, c)
	}
	if log := c.log.String(); strings.Contains(log, "panic") {
		f.t.Errorf("a client panicked: %s", Tail(log))
	}
	current := f.slots[c.slot] == c
	f.mu.Unlock()
	if current {
		f.start(c.slot)
	}
}

func (f *Transformers) readLine(line string) {
	word, rest, _ := strings.Cut(line, " ")
	f.mu.Lock()
	defer f.mu.Unlock()
	f.counts[word]++
	switch word {
	case "committed", "aborted":
		n, err := strconv.ParseInt(rest, 10, 64)
		if err != nil {
			f.t.Errorf("unexpected client output %q", line)
			return
		}
		f.history.RecordOutcome(TxnID(n), word == "committed")
	case "failed":
		f.failures = append(f.failures[max(0, len(f.failures)-20):], rest)
	}
}

// Kill ends the process in a slot as kill -9 does.
func (f *Transformers) Kill(slot int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	_ = f.slots[slot].cmd.Process.Kill() // it may have ended by itself
	f.counts["killed"]++
}

// Pause suspends the process in a slot for d. If replaced is set, another process takes over its transactional ID
// and the first resumes as a zombie.
func (f *Transformers) Pause(slot int, d time.Duration, replaced bool) {
	f.mu.Lock()
	c := f.slots[slot]
	if f.paused[c] != nil {
		f.mu.Unlock()
		return
	}
	_ = pauseProcess(c.cmd.Process)
	f.paused[c] = time.AfterFunc(d, func() { f.resume(c) })
	f.counts["frozen"]++
	if replaced {
		f.counts["replaced"]++
	}
	f.mu.Unlock()
	if replaced {
		f.start(slot)
	}
}

func (f *Transformers) resume(c *transformerProcess) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.paused[c] == nil {
		return
	}
	delete(f.paused, c)
	_ = resumeProcess(c.cmd.Process)
}

// Stop lets all processes finish their transaction and end.
func (f *Transformers) Stop() {
	f.mu.Lock()
	f.closing = true
	var frozen []*transformerProcess
	for c, timer := range f.paused {
		timer.Stop()
		frozen = append(frozen, c)
	}
	for c := range f.alive {
		c.stdin.Close()
	}
	f.mu.Unlock()
	for _, c := range frozen {
		f.resume(c)
	}
	f.wait(30 * time.Second)
}

// wait waits until all processes have ended and kills those that take too long.
func (f *Transformers) wait(d time.Duration) {
	timer := time.AfterFunc(d, f.killAll)
	defer timer.Stop()
	f.wg.Wait()
}

func (f *Transformers) killAll() {
	f.mu.Lock()
	f.closing = true
	for _, timer := range f.paused {
		timer.Stop()
	}
	for c := range f.alive {
		_ = c.cmd.Process.Kill()
	}
	f.mu.Unlock()
	f.wg.Wait()
}

// Summary returns counts of the known transaction outcomes and of client faults.
func (f *Transformers) Summary() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return fmt.Sprintf("%d committed and %d aborted as seen by clients; %d client kills, %d pauses (%d replaced "+
		"while paused), %d client failures",
		f.counts["committed"], f.counts["aborted"], f.counts["killed"], f.counts["frozen"],
		f.counts["replaced"], f.counts["failed"])
}
