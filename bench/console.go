package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
)

const (
	consolePartitionsPerTopic = 100
	consoleGroupPartitions    = 10 // that each group has committed
	consoleFloodClients       = 64
)

func consoleRow() *workload {
	w := scaleClusterRow("console", "Web console with 10,000 partitions at RF 3 and 1,000 groups", 3, measureConsole)
	w.config["admin.listener"] = "127.0.0.1:0"
	for _, page := range []string{"overview", "topics", "records", "groups", "group", "disks", "brokers", "broker", "partitions"} {
		w.goals = append(w.goals, lower(page+" ms", 0, 0).atMost(1000))
	}
	return w
}

// measureConsole measures page loads in Chromium, and the effect of a flood of console requests on health checks and
// producers.
func measureConsole(ctx context.Context, c *scaleCluster) error {
	if err := c.createTopics(ctx, c.env.scaled(10_000)/consolePartitionsPerTopic, consolePartitionsPerTopic); err != nil {
		return err
	}
	if err := c.addRecordsAndGroups(ctx, c.env.scaled(1000)); err != nil {
		return err
	}
	url, err := findConsoleURL(c.all[0])
	if err != nil {
		return err
	}
	c.values = values{}
	time.Sleep(10 * time.Second) // for the first flush of the new logs
	if err := c.measureAcks(ctx, "usual ack p99 ms"); err != nil {
		return err
	}
	if err := loadPages(ctx, c.env.dir, url, c.values); err != nil {
		return err
	}
	return c.measureFlood(ctx, url)
}

// findConsoleURL returns the URL of a broker's admin endpoint, which ends in a slash.
func findConsoleURL(b *brokers.Broker) (string, error) {
	banner, err := os.ReadFile(b.LogFile())
	url := regexp.MustCompile(`console +(http\S+)`).FindSubmatch(banner)
	if url == nil {
		return "", errors.Join(errors.New("the broker printed no console URL"), err)
	}
	return string(url[1]), nil
}

// addRecordsAndGroups writes a record to every partition and commits offsets for the given number of groups.
func (c *scaleCluster) addRecordsAndGroups(ctx context.Context, groups int) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.all[0].Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer cl.Close()
	for _, topic := range c.topics {
		var records []*kgo.Record
		for p := range c.perTopic {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(`{"order":1,"status":"paid"}`)})
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	for g := range groups {
		var offsets kadm.Offsets
		for i := g * consoleGroupPartitions; i < (g+1)*consoleGroupPartitions; i++ {
			offsets.AddOffset(c.topics[i/consolePartitionsPerTopic], int32(i%consolePartitionsPerTopic), 0, -1)
		}
		if err := kadm.NewClient(cl).CommitAllOffsets(ctx, fmt.Sprint("group-", g), offsets); err != nil {
			return err
		}
	}
	return nil
}

// loadPages installs the browser driver in dir and adds the load time of each page to v.
func loadPages(ctx context.Context, dir, url string, v values) error {
	root, err1 := brokers.Root()
	chromium, err2 := exec.LookPath("chromium")
	dir = filepath.Join(dir, "browser")
	if err := errors.Join(err1, err2, os.CopyFS(dir, os.DirFS(filepath.Join(root, "interop/js/console")))); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", `npm ci --ignore-scripts --silent >&2 && node load.js "$0"`, url)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), "CHROMIUM="+chromium), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("loading pages: %w", err)
	}
	return json.Unmarshal(out, &v)
}

// measureAcks stores the p99 latency of 500 records per second with acks=all under name.
func (c *scaleCluster) measureAcks(ctx context.Context, name string) error {
	steady := &scaleCluster{all: c.all, topics: c.topics, values: values{}}
	err := steady.measureProduce(ctx, 0)
	c.values[name] = steady.values["ack p99 ms"]
	return err
}

// measureFlood requests the most expensive views as fast as possible, while it measures /healthz throughout and
// producers in the steady state.
func (c *scaleCluster) measureFlood(ctx context.Context, url string) error {
	flood, stop := context.WithCancel(ctx)
	var clients sync.WaitGroup
	paths := strings.Fields("api/doctor api/disks api/groups api/topics api/health api/offsets")
	for i := range consoleFloodClients {
		clients.Go(func() {
			for flood.Err() == nil {
				if get(flood, url+paths[i%len(paths)]) != nil {
					time.Sleep(100 * time.Millisecond) // the console is busy
				}
			}
		})
	}
	var slowest time.Duration
	var healthErr error
	clients.Go(func() {
		for ; flood.Err() == nil && healthErr == nil; time.Sleep(50 * time.Millisecond) {
			began := time.Now()
			healthErr = get(ctx, url+"healthz")
			slowest = max(slowest, time.Since(began))
		}
	})
	time.Sleep(5 * time.Second) // the console allows an initial burst
	err := c.measureAcks(ctx, "flooded ack p99 ms")
	stop()
	clients.Wait()
	c.values["flooded /healthz max ms"] = slowest.Seconds() * 1000
	return errors.Join(err, healthErr)
}

// get requests a URL on a new connection and discards the response.
func get(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err = io.Copy(io.Discard, resp.Body); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", url, resp.Status)
	}
	return err
}
