package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// importKafka fills a Kafka broker with logs of the given shape, and measures `jocko import kafka` within one file
// system. It then checks that Jocko serves every partition up to Kafka's end offset. It has no values for Kafka.
func importKafka(s shape) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		if e.kind != brokers.Jocko {
			return values{}, nil
		}
		source, err := brokers.Start(ctx, brokers.Kafka, brokers.Options{Dir: filepath.Join(e.dir, "kafka"), Config: map[string]string{
			"log.segment.bytes": itoa(mib), "message.max.bytes": itoa(mib),
		}})
		if err != nil {
			return nil, err
		}
		defer source.Kill()
		scaled := s
		if e.short { // fewer partitions instead of smaller ones, which would have no closed segments
			scaled.topics, scaled.bytes = e.scaled(s.topics), 10*s.bytes
		}
		want, err := loadShapes(ctx, e, source.Addr, []shape{scaled})
		if err != nil {
			return nil, err
		}
		syscall.Sync() // otherwise the shutdown could time out
		if err := source.Stop(); err != nil {
			return nil, err
		}
		target := filepath.Join(e.dir, "jocko")
		v, err := measureImport(ctx, source.DataDir, target)
		if err != nil {
			return nil, err
		}
		port, err := netip.ParseAddrPort(source.Addr)
		if err != nil {
			return nil, err
		}
		b, err := brokers.Start(ctx, brokers.Jocko, brokers.Options{
			Dir: e.dir, Port: int(port.Port()), Properties: filepath.Join(target, "server.properties"),
		})
		if err != nil {
			return nil, err
		}
		defer b.Kill()
		_, err = checkEndOffsets(ctx, b.Addr, want)
		v["first start s"] = time.Since(b.Started).Seconds()
		return v, err
	}
}

// measureImport runs the import and returns its duration, its peak memory and the bytes that it linked and copied.
func measureImport(ctx context.Context, from, to string) (values, error) {
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return nil, err
	}
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(ctx, binary, "import", "kafka", "--from", from, "--to", to, "--override", "admin.listener=", "--format", "json")
	cmd.Stdout, cmd.Stderr = &out, &errOut
	syscall.Sync()
	began := time.Now()
	child, err := brokers.StartChild(cmd)
	if err != nil {
		return nil, err
	}
	var peak int64 // polled, because the rusage of a child includes this process's memory from before the exec
	for running := true; running; {
		select {
		case <-child.Done():
			running = false
		case <-time.After(20 * time.Millisecond):
			u, _ := brokers.ReadUsage(child.PID()) // zero once it has exited
			peak = max(peak, u.Peak)
		}
	}
	took := time.Since(began)
	if err := child.Wait(); err != nil {
		return nil, fmt.Errorf("import: %w: %s", err, &errOut)
	}
	var summary struct {
		Linked float64 `json:"linked_bytes"`
		Copied float64 `json:"copied_bytes"`
	}
	err = json.Unmarshal(out.Bytes(), &summary)
	return values{
		"import s": took.Seconds(), "peak RSS MiB": float64(peak) / mib, "linked GB": summary.Linked / gb, "copied GB": summary.Copied / gb,
	}, err
}
