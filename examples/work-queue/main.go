// Work-queue uses a share group as a job queue. Three workers take jobs from a single partition; one job is retried,
// and one goes to a dead-letter queue.
//
//	work-queue [ADDRESS]
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const topic, deadLetters, group = "jobs", "dlq.jobs", "workers"

var jobs = []string{"resize a.png", "resize b.png", "flaky c.png", "invalid", "resize d.png", "resize e.png"}

func main() {
	addr := "127.0.0.1:9092"
	if len(os.Args) > 1 {
		addr = os.Args[1]
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := run(ctx, addr, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "work-queue:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, addr string, out io.Writer) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := setUp(ctx, cl); err != nil {
		return err
	}
	for _, job := range jobs {
		if err := cl.ProduceSync(ctx, kgo.StringRecord(job)).FirstErr(); err != nil {
			return err
		}
	}

	ctx, stop := context.WithCancelCause(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop(nil)
	results := make(chan string)
	for range 3 {
		workers.Go(func() { stop(work(ctx, addr, results)) })
	}
	for range len(jobs) + 1 { // one job takes two attempts
		select {
		case result := <-results:
			fmt.Fprintln(out, result)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}

	cl.AddConsumeTopics(deadLetters)
	fetches := cl.PollFetches(ctx)
	fetches.EachRecord(func(r *kgo.Record) { fmt.Fprintf(out, "dead letter: %s\n", r.Value) })
	return fetches.Err()
}

// setUp creates the topics and configures the group.
func setUp(ctx context.Context, cl *kgo.Client) error {
	admin := kadm.NewClient(cl)
	if _, err := admin.CreateTopic(ctx, 1, -1, nil, topic); err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	optIn := map[string]*string{"errors.deadletterqueue.group.enable": kadm.StringPtr("true")}
	if _, err := admin.CreateTopic(ctx, 1, -1, optIn, deadLetters); err != nil {
		return fmt.Errorf("create topic %s: %w", deadLetters, err)
	}
	resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kadm.StringPtr("earliest")},
			{Name: "errors.deadletterqueue.topic.name", Value: kadm.StringPtr(deadLetters)},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: kadm.StringPtr("true")},
		},
	}}}).RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

// work processes jobs, one at a time, until ctx ends.
func work(ctx context.Context, addr string, results chan<- string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ShareGroup(group), kgo.ConsumeTopics(topic),
		kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			status, outcome := process(string(r.Value), r.DeliveryCount())
			r.Ack(status)
			select {
			case results <- fmt.Sprintf("%s: %s on attempt %d", r.Value, outcome, r.DeliveryCount()):
			case <-ctx.Done():
			}
		}
	}
}

func process(job string, attempt int32) (kgo.AckStatus, string) {
	switch {
	case job == "invalid":
		return kgo.AckReject, "rejected" // never delivered again
	case strings.HasPrefix(job, "flaky") && attempt == 1:
		return kgo.AckRelease, "released" // delivered again, to any worker
	}
	return kgo.AckAccept, "done"
}
