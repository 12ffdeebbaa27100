package doctor

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/connectors"
)

// checkConnect reports the connectors and tasks of Kafka Connect that have failed, or have lost their worker.
func checkConnect(ctx context.Context, c *cluster, r *result) error {
	topics := []string{}
	for i := range c.partitions {
		topics = append(topics, c.partitions[i].Topic)
	}
	report, err := connectors.List(ctx, c.adm, connectors.Options{KnownTopics: slices.Compact(topics)})
	if report == nil {
		return err
	}
	failed := Finding{ID: "connectors-failed", Severity: Warning}
	abandoned := Finding{
		ID: "connectors-without-worker", Severity: Warning,
		Fix: "Start the workers. Other workers take over a missing one's tasks after scheduled.rebalance.max.delay.ms, five minutes " +
			"by default. If this Connect cluster is retired, delete its status topic.",
	}
	var failedNames, abandonedNames []string
	for i := range report.Connectors {
		connector := &report.Connectors[i]
		if worker := addFailures(&failed, connector); worker != "" {
			failedNames = append(failedNames, connector.Name)
			failed.Fix = "Connect does not restart a failed task. Remove the cause, and then restart the task through a worker's REST API, " +
				"for example with `curl -X POST " + client.ShellQuote(formatRestartURL(worker, connector.Name)) + "`."
		}
		if workers := listLostWorkers(connector); len(workers) > 0 {
			abandonedNames = append(abandonedNames, connector.Name)
			line := fmt.Sprintf("connector %q in %s last ran on %q", connector.Name, connector.StatusTopic, workers)
			abandoned.addEvidence(Subject{Topic: connector.StatusTopic}, line)
		}
	}
	failed.Summary = "Kafka Connect has " + count(failedNames, "connector") + " with a failure"
	abandoned.Summary = "Kafka Connect has " + count(abandonedNames, "connector") + " with a missing worker"
	for _, f := range []Finding{failed, abandoned} {
		f.show("jocko connector list")
		r.addFinding(f)
	}
	if report.LacksPermission {
		r.skip(client.WithMessage(kerr.TopicAuthorizationFailed, report.Gap))
	} else if report.Gap != "" {
		r.skip(inapplicable(report.Gap))
	}
	return err
}

// addFailures adds a line for each distinct error of a connector and its tasks. It returns the worker of one, or "" if there is none.
func addFailures(f *Finding, c *connectors.Connector) (worker string) {
	if c.State == connectors.Failed {
		worker = c.Worker
		f.addEvidence(Subject{}, fmt.Sprintf("connector %q has failed: %s", c.Name, c.Error))
	}
	var reported []string
	for _, t := range c.Tasks {
		if t.State == connectors.Failed && !slices.Contains(reported, t.Error) {
			worker, reported = t.Worker, append(reported, t.Error)
			f.addEvidence(Subject{}, fmt.Sprintf("task %d of connector %q has failed: %s", t.ID, c.Name, t.Error))
		}
	}
	return worker
}

func formatRestartURL(worker, connector string) string {
	return "http://" + worker + "/connectors/" + url.PathEscape(connector) + "/restart?includeTasks=true&onlyFailed=true"
}

func listLostWorkers(c *connectors.Connector) (workers []string) {
	if c.State == connectors.NoWorker {
		workers = append(workers, c.Worker)
	}
	for _, t := range c.Tasks {
		if t.State == connectors.NoWorker && !slices.Contains(workers, t.Worker) {
			workers = append(workers, t.Worker)
		}
	}
	return workers
}
