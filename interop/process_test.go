package interop

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// process is a client written in another language. It reads one command per line from standard input and responds
// with lines, the last of which is "ok" or "error MESSAGE".
//
//	produce TOPIC PARTITION CODEC ACKS IDEMPOTENT COUNT
//	consume TOPIC PARTITION OFFSET COUNT           -> record OFFSET TIMESTAMP KEY<tab>VALUE ...
//	consume-at TOPIC PARTITION TIMESTAMP COUNT     -> record ...
//	create TOPIC PARTITIONS K=V,...
//	describe TOPIC                                 -> partitions N
//	set TOPIC KEY VALUE
//	config TOPIC KEY                               -> config VALUE
//	grow TOPIC TOTAL
//	delete-records TOPIC PARTITION OFFSET
//	delete TOPIC
//
// See processGroups and processTransactions for the other commands. Parallel tests may share a process, which runs
// one command at a time.
type process struct {
	mu     sync.Mutex // held while a command runs
	child  *brokers.Child
	in     io.WriteCloser
	lines  chan string
	stderr *tailBuffer
}

// tailBuffer keeps the end of a program's standard error.
type tailBuffer struct{ data []byte }

func (t *tailBuffer) Write(p []byte) (int, error) {
	t.data = append(t.data, p...)
	if len(t.data) > 8<<10 {
		t.data = t.data[len(t.data)-4<<10:]
	}
	return len(p), nil
}

// startProcess starts the program with the bootstrap address as its last argument, and stops it when the test ends.
func startProcess(t *testing.T, addr string, cmd *exec.Cmd) *process {
	t.Helper()
	cmd.Args = append(cmd.Args, addr)
	p := &process{stderr: new(tailBuffer), lines: make(chan string, 1000)}
	cmd.Stderr = p.stderr
	var err error
	if p.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	// Do not use cmd.StdoutPipe, which is closed when the process exits even if output is unread.
	out, end, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = end
	p.child, err = brokers.StartChild(cmd)
	end.Close()
	if err != nil {
		out.Close()
		t.Fatal(err)
	}
	go func() {
		defer close(p.lines)
		defer out.Close()
		s := bufio.NewScanner(out)
		s.Buffer(nil, 1<<20)
		for s.Scan() {
			p.lines <- s.Text()
		}
	}()
	t.Cleanup(func() {
		p.in.Close()
		kill := time.AfterFunc(10*time.Second, p.child.Kill)
		defer kill.Stop()
		for range p.lines {
			continue
		}
		_ = p.child.Wait() // its responses have already been checked
	})
	return p
}

const commandTimeout = 60 * time.Second

func (p *process) do(format string, args ...any) ([]string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := fmt.Fprintf(p.in, format+"\n", args...); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, p.stderr.data)
	}
	timeout := time.After(commandTimeout)
	var out []string
	for {
		select {
		case line, open := <-p.lines:
			switch {
			case !open:
				return nil, fmt.Errorf("the client exited\n%s", p.stderr.data)
			case line == "ok":
				return out, nil
			case strings.HasPrefix(line, "error "):
				return nil, errors.New(line)
			}
			out = append(out, line)
		case <-timeout:
			return nil, fmt.Errorf("no response within %s\n%s", commandTimeout, p.stderr.data)
		}
	}
}

func (p *process) run(format string, args ...any) error {
	_, err := p.do(format, args...)
	return err
}

func (p *process) produce(topic string, partition int32, codec, acks string, idempotent bool,
	n int,
) error {
	return p.run("produce %s %d %s %s %v %d", topic, partition, codec, acks, idempotent, n)
}

func (p *process) consume(topic string, partition int32, offset int64, n int) ([]rec, error) {
	return records(p.do("consume %s %d %d %d", topic, partition, offset, n))
}

func (p *process) consumeAt(topic string, partition int32, timestamp int64, n int) ([]rec, error) {
	return records(p.do("consume-at %s %d %d %d", topic, partition, timestamp, n))
}

// records parses lines "record OFFSET TIMESTAMP KEY<tab>VALUE".
func records(lines []string, err error) ([]rec, error) {
	if err != nil {
		return nil, err
	}
	var out []rec
	for _, line := range lines {
		f := strings.SplitN(line, " ", 4)
		if len(f) != 4 || f[0] != "record" {
			return nil, fmt.Errorf("unexpected response %q", line)
		}
		offset, err1 := strconv.ParseInt(f[1], 10, 64)
		timestamp, err2 := strconv.ParseInt(f[2], 10, 64)
		k, v, ok := strings.Cut(f[3], "\t")
		if err := errors.Join(err1, err2); err != nil || !ok {
			return nil, fmt.Errorf("unexpected response %q: %w", line, err)
		}
		out = append(out, rec{offset, timestamp, k, v})
	}
	return out, nil
}

func (p *process) createTopic(topic string, partitions int32, configs map[string]string) error {
	return p.run("create %s %d %s", topic, partitions, formatConfigs(configs))
}

// query runs a command whose response is the single line "WORD REST", and returns REST.
func (p *process) query(word, format string, args ...any) (string, error) {
	lines, err := p.do(format, args...)
	if err != nil {
		return "", err
	}
	if len(lines) != 1 || !strings.HasPrefix(lines[0], word+" ") {
		return "", fmt.Errorf("unexpected response %q", lines)
	}
	return strings.TrimPrefix(lines[0], word+" "), nil
}

func (p *process) partitions(topic string) (int, error) {
	s, err := p.query("partitions", "describe %s", topic)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(s)
}

func (p *process) setConfig(topic, key, value string) error {
	return p.run("set %s %s %s", topic, key, value)
}

func (p *process) config(topic, key string) (string, error) {
	return p.query("config", "config %s %s", topic, key)
}

func (p *process) addPartitions(topic string, total int32) error {
	return p.run("grow %s %d", topic, total)
}

func (p *process) deleteRecords(topic string, partition int32, before int64) error {
	return p.run("delete-records %s %d %d", topic, partition, before)
}

func (p *process) deleteTopic(topic string) error { return p.run("delete %s", topic) }

// output runs a command to completion and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd, stdin string) string {
	t.Helper()
	out, err := tryOutput(cmd, stdin)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func tryOutput(cmd *exec.Cmd, stdin string) (string, error) {
	errs := new(tailBuffer)
	cmd.Stderr = errs
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, errs.data, out)
	}
	return string(out), nil
}

// tool runs one of Kafka's command-line tools.
func tool(t *testing.T, stdin, name string, args ...string) string {
	t.Helper()
	cmd, err := brokers.Tool(t.Context(), name, args...)
	if err != nil {
		t.Fatal(err)
	}
	return output(t, cmd, stdin)
}
