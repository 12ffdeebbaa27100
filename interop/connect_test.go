package interop

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/test/ports"
)

// connectTimeout bounds each step of the test. Connect workers start slowly on a busy machine.
const connectTimeout = 3 * time.Minute

// TestConnect copies a file to a topic exactly once, and the topic to another file. It uses two distributed workers
// and stops one midway.
func TestConnect(t *testing.T) {
	t.Parallel()
	topic := newTopic(t, 1)
	workers := map[string]*daemon{} // by the address of its REST API
	var restAddr string             // REST address of a running worker
	for i := range 2 {
		addr := ports.FreeAddr(t)
		workers[addr] = startTool(t, fmt.Sprintf("worker-%d", i), "connect-distributed",
			writeProperties(t, workerConfig(target(t).Addr, topic, addr)))
		restAddr = addr
	}
	in, out := filepath.Join(t.TempDir(), "in"), filepath.Join(t.TempDir(), "out")
	want := appendLines(t, in, 0, 100)
	putConnector(t, restAddr, topic+"-source", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSourceConnector",
		"tasks.max":       "1",
		"file":            in, "topic": topic, "exactly.once.support": "required",
	})
	putConnector(t, restAddr, topic+"-sink", map[string]string{
		"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
		"tasks.max":       "1",
		"file":            out, "topics": topic,
	})
	waitFile(t, out, want)
	busy := taskWorker(t, restAddr, topic+"-source")
	if err := workers[busy].Stop(); err != nil {
		t.Error(err)
	}
	want += appendLines(t, in, 100, 200)
	waitFile(t, out, want)
	for addr := range workers {
		if addr == busy {
			continue
		}
		retryFor(t, connectTimeout, func() error {
			if now := taskWorker(t, addr, topic+"-source"); now != addr {
				return fmt.Errorf("the task runs on %s", now)
			}
			return nil
		})
	}
	sameValues(t, readValues(t, topic, kgo.ReadCommitted(), 200), strings.Fields(want))
}

// workerConfig returns the configuration of a distributed worker.
func workerConfig(addr, name, restAddr string) map[string]string {
	return map[string]string{
		"bootstrap.servers": addr, "group.id": name + "-connect", "listeners": "http://" +
			restAddr,
		"plugin.discovery": "service_load", "exactly.once.source.support": "enabled",
		"key.converter":        "org.apache.kafka.connect.storage.StringConverter",
		"value.converter":      "org.apache.kafka.connect.storage.StringConverter",
		"config.storage.topic": name + "-configs", "config.storage.replication.factor": "-1",
		"offset.storage.topic": name + "-offsets", "offset.storage.replication.factor": "-1",
		"offset.storage.partitions": "2",
		"status.storage.topic":      name + "-status", "status.storage.replication.factor": "-1",
		"status.storage.partitions": "2",
		"offset.flush.interval.ms":  "500", "scheduled.rebalance.max.delay.ms": "0",
		"session.timeout.ms": "6000", "heartbeat.interval.ms": "500",
	}
}

// writeProperties writes a Java properties file and returns its name.
func writeProperties(t *testing.T, properties map[string]string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "properties")
	var text strings.Builder
	for k, v := range properties {
		fmt.Fprintf(&text, "%s = %s\n", k, v)
	}
	if err := os.WriteFile(name, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}

// appendLines adds the lines from to to-1 to a file and returns them.
func appendLines(t *testing.T, name string, from, to int) string {
	t.Helper()
	var lines strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&lines, "line-%d\n", i)
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(lines.String()); err != nil {
		t.Fatal(err)
	}
	return lines.String()
}

// waitFile waits until a file has this content.
func waitFile(t *testing.T, name, want string) {
	t.Helper()
	retryFor(t, connectTimeout, func() error {
		got, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if string(got) != want {
			return fmt.Errorf("the sink has %d lines, want %d: it ends in %q",
				bytes.Count(got, []byte("\n")), strings.Count(want, "\n"),
				got[max(0, len(got)-50):])
		}
		return nil
	})
}

// callREST calls Connect's REST API and decodes the response into out, unless out is nil.
func callREST(t *testing.T, method, url string, body, out any) error {
	t.Helper()
	data, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %s\n%s", method, url, resp.Status, respBody)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(respBody, out)
}

func putConnector(t *testing.T, restAddr, name string, config map[string]string) {
	t.Helper()
	// Retry while the worker starts or the group rebalances.
	retryFor(t, connectTimeout, func() error {
		return callREST(t, http.MethodPut, "http://"+restAddr+"/connectors/"+name+"/config", config, nil)
	})
}

// taskWorker returns the worker that runs a connector's only task.
func taskWorker(t *testing.T, restAddr, name string) (worker string) {
	t.Helper()
	retryFor(t, connectTimeout, func() error {
		var status struct {
			Tasks []struct {
				State  string
				Worker string `json:"worker_id"`
				Trace  string
			}
		}
		if err := callREST(t, http.MethodGet, "http://"+restAddr+"/connectors/"+name+"/status", nil,
			&status); err != nil {
			return err
		}
		if len(status.Tasks) != 1 || status.Tasks[0].State != "RUNNING" {
			return fmt.Errorf("%s: %+v", name, status)
		}
		worker = status.Tasks[0].Worker
		return nil
	})
	return worker
}
