// Package connectors reports the state of Kafka Connect's connectors and tasks. It reads the status topics to which distributed
// workers write, so it needs neither the address of a worker nor credentials for it. It also works against Apache Kafka.
//
// find.go locates the status topics, status.go reads one, and workers.go finds out whether a task's worker still runs.
package connectors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// The states that need an operator. Connect also has RUNNING, PAUSED, STOPPED, RESTARTING and UNASSIGNED.
const (
	Failed = "FAILED"
	// NoWorker replaces the last state of a connector or task whose worker has left. A worker that crashes writes no status.
	NoWorker = "NO_WORKER"
)

// A Report is the output of `connector list --format json`. Its lists are never nil.
type Report struct {
	Connectors   []Connector `json:"connectors"`    // by status topic and name
	StatusTopics []string    `json:"status_topics"` // that were read; each belongs to one Connect cluster
	// Gap says why connectors or failures may be missing although every broker has responded, or is empty.
	Gap             string `json:"gap"`
	LacksPermission bool   `json:"lacks_permission"` // that is the reason for Gap
}

// A Connector is the last status of a connector and its tasks.
type Connector struct {
	Name        string `json:"name"`
	StatusTopic string `json:"status_topic"`
	Status
	Tasks []Task `json:"tasks"` // by ID
}

// A Task is the last status of one of a connector's tasks.
type Task struct {
	ID int `json:"id"`
	Status
}

// A Status is what a worker has last reported of a connector or a task. Its text is not trusted.
type Status struct {
	State  string `json:"state"`
	Worker string `json:"worker"` // host:port of the worker's REST API
	Since  int64  `json:"since"`  // in Unix milliseconds
	Error  string `json:"error"`  // a summary of Trace in one line; empty without a failure
	Trace  string `json:"trace"`  // the Java stack trace of a failure, without what looks like a secret

	generation int
}

// Options configures List.
type Options struct {
	// StatusTopics names the topics to read. If it is empty, List finds them.
	StatusTopics []string
	// KnownTopics saves a request if the caller has listed the cluster's topics already.
	KnownTopics []string
}

// List returns the connectors of all Connect clusters whose status topics the user may read. It returns a *client.Incomplete if brokers
// are unavailable. It fails if a topic of Options.StatusTopics cannot be read, or is no status topic.
func List(ctx context.Context, adm client.Client, opt Options) (*Report, error) {
	report := &Report{Connectors: []Connector{}, StatusTopics: []string{}}
	var incomplete client.Incomplete
	workers := findWorkers(ctx, adm)
	candidates := opt.StatusTopics
	isSearch := len(candidates) == 0
	if isSearch {
		var err error
		if candidates, err = findCandidates(ctx, adm, opt.KnownTopics, workers); err != nil {
			return nil, err
		}
	}
	var unreadable []string
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(candidates))) {
		connectors, err := readStatusTopic(ctx, adm, topic)
		switch err = incomplete.Absorb(err); {
		case isSearch && errors.Is(err, errOtherTopic):
		case isSearch && isDenial(err):
			unreadable = append(unreadable, topic)
		case err != nil:
			return nil, fmt.Errorf("topic %s: %w", topic, err)
		case isSearch && len(connectors) == 0 && len(workers.groups) == 0: // nothing says that an empty topic belongs to Connect
		default:
			report.StatusTopics = append(report.StatusTopics, topic)
			report.Connectors = append(report.Connectors, connectors...)
		}
	}
	knowsWorkers := workers.markAbandoned(ctx, adm, report.Connectors)
	switch {
	case len(unreadable) > 0:
		report.LacksPermission = true
		report.Gap = fmt.Sprintf("you lack READ on %s, which may be a status topic of Kafka Connect", health.Abbreviate(unreadable, 3))
	case !knowsWorkers:
		report.LacksPermission = true
		report.Gap = "a worker may have stopped, which you cannot see without DESCRIBE on the cluster and on the workers' group"
	case isSearch && len(report.StatusTopics) < len(workers.groups):
		report.Gap = fmt.Sprintf("Kafka Connect has the groups %q, but not every group's status topic was found; "+
			"name its status.storage.topic with `jocko connector list --status-topic`", workers.groups)
	}
	return report, incomplete.Err()
}

func compareTasks(a, b Task) int { return cmp.Compare(a.ID, b.ID) }
