package connectors

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// The keys of a status topic are status-connector-NAME, status-task-NAME-ID and status-topic-TOPIC:connector-NAME. A null value removes
// a key. Other values are JSON.
const (
	connectorPrefix = "status-connector-"
	taskPrefix      = "status-task-"
	topicPrefix     = "status-topic-"
)

const (
	running    = "RUNNING"
	unassigned = "UNASSIGNED"
	restarting = "RESTARTING"
)

var errOtherTopic = errors.New("its records are not those of Kafka Connect's status.storage.topic")

func isDenial(err error) bool { return errors.Is(err, kerr.TopicAuthorizationFailed) }

// A taskKey identifies a task.
type taskKey struct {
	connector string
	id        int
}

// A statusTable has the latest status of each key of one topic.
type statusTable struct {
	connectors map[string]Status
	tasks      map[taskKey]Status
}

// readStatusTopic returns the connectors in a topic. It fails with errOtherTopic as soon as the topic's first record has another key.
func readStatusTopic(ctx context.Context, adm client.Client, topic string) ([]Connector, error) {
	table := statusTable{connectors: make(map[string]Status), tasks: make(map[taskKey]Status)}
	isFirst := true
	err := client.ScanTopic(ctx, adm, topic, func(r *kgo.Record) error {
		if !table.apply(r) && isFirst {
			return errOtherTopic
		}
		isFirst = false
		return nil
	})
	return table.list(topic), err
}

// apply reports whether a record has the key of a status. Like a worker, it ignores a value that it cannot parse.
func (t *statusTable) apply(r *kgo.Record) (isStatus bool) {
	key := string(r.Key)
	if name, isConnector := strings.CutPrefix(key, connectorPrefix); isConnector {
		updateStatus(t.connectors, name, r)
		return true
	}
	task, isTask := strings.CutPrefix(key, taskPrefix)
	dash := strings.LastIndexByte(task, '-')
	if id, err := strconv.Atoi(task[dash+1:]); isTask && dash > 0 && err == nil {
		updateStatus(t.tasks, taskKey{task[:dash], id}, r)
		return true
	}
	return strings.HasPrefix(key, topicPrefix)
}

func updateStatus[K comparable](statuses map[K]Status, key K, r *kgo.Record) {
	if r.Value == nil {
		delete(statuses, key)
		return
	}
	var value struct {
		State      string `json:"state"`
		Trace      string `json:"trace"`
		Worker     string `json:"worker_id"`
		Generation int    `json:"generation"`
	}
	if json.Unmarshal(r.Value, &value) != nil || value.State == "" {
		return
	}
	// A task's previous worker can report that it has stopped after the next one has reported that it runs (KAFKA-12525).
	known := statuses[key]
	if value.State == unassigned && known.State == running && value.Worker != known.Worker && value.Generation <= known.generation {
		return
	}
	statuses[key] = Status{State: value.State, Worker: value.Worker, Since: r.Timestamp.UnixMilli(), Trace: value.Trace, generation: value.Generation}
}

// list omits the tasks of deleted connectors, whose statuses older workers leave behind.
func (t *statusTable) list(topic string) (connectors []Connector) {
	tasks := make(map[string][]Task)
	for key, status := range t.tasks {
		tasks[key.connector] = append(tasks[key.connector], Task{key.id, explainFailure(status)})
	}
	for _, name := range slices.Sorted(maps.Keys(t.connectors)) {
		c := Connector{Name: name, StatusTopic: topic, Status: explainFailure(t.connectors[name]), Tasks: append([]Task{}, tasks[name]...)}
		slices.SortFunc(c.Tasks, compareTasks)
		connectors = append(connectors, c)
	}
	return connectors
}

// explainFailure sets Error. It also removes secrets from the trace, because the error of a database driver can quote its URL.
func explainFailure(s Status) Status {
	s.Trace = redact.Text(s.Trace)
	s.Error = summarizeTrace(s.Trace)
	return s
}

// summarizeTrace returns the first line of a Java stack trace and that of its root cause. The first line alone is often no more than
// "Tolerance exceeded in error handler".
func summarizeTrace(trace string) string {
	summary, _, _ := strings.Cut(trace, "\n")
	summary = shortenLine(summary)
	const causeMarker = "\nCaused by: "
	if i := strings.LastIndex(trace, causeMarker); i >= 0 {
		cause, _, _ := strings.Cut(trace[i+len(causeMarker):], "\n")
		if cause = shortenLine(cause); !strings.HasSuffix(summary, cause) {
			summary += " Caused by: " + cause
		}
	}
	return summary
}

func shortenLine(line string) string { return fmt.Sprintf("%.400s", strings.TrimSpace(line)) }
