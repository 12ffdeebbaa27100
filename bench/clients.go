package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

const (
	listedClientTopics = 100
	trackedProducers   = 32
)

func clientListRow() *workload {
	w := scaleClusterRow("client-list", "jocko client list with 10,000 clients on three brokers", 3, measureClientList)
	w.config["admin.listener"] = "127.0.0.1:0"
	w.goals = []goal{lower("table ms", 0, 0).atMost(1000), lower("JSON ms", 0, 0).atMost(1000)}
	return w
}

// measureClientList times the whole command, and the console's call. Each connection has its own client ID and reads a topic, so that each is a row.
func measureClientList(ctx context.Context, c *scaleCluster) error {
	if err := c.createTopics(ctx, listedClientTopics, 1); err != nil {
		return err
	}
	clients := c.env.scaled(10_000)
	for _, topic := range c.topics {
		leaders, err := wire.Leaders(ctx, c.all[0].Addr, topic, 1)
		if err != nil {
			return err
		}
		for i := range clients / listedClientTopics {
			conn, err := connectReader(leaders[0], topic, fmt.Sprint("reader-", topic, "-", i))
			if err != nil {
				return err
			}
			defer conn.Close()
		}
	}
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return err
	}
	c.values = values{}
	for name, format := range map[string]string{"table ms": "table", "JSON ms": "json"} {
		began := time.Now()
		out, err := exec.CommandContext(ctx, binary, "client", "list", "--format", format, "--bootstrap", c.all[0].Addr).Output()
		c.values[name] = millisecondsSince(began)
		if listed := bytes.Count(out, []byte("reader-")); err != nil || listed != clients {
			return errors.Join(fmt.Errorf("%d of %d clients were listed", listed, clients), err)
		}
	}
	url, err := findConsoleURL(c.all[0])
	if err != nil {
		return err
	}
	began := time.Now()
	_, err = callConsole(ctx, url+"api/clients", nil)
	c.values["console ms"] = millisecondsSince(began)
	return err
}

// connectReader returns a connection that has fetched from a topic once.
func connectReader(addr, topic, clientID string) (*wire.Conn, error) {
	conn, err := wire.Dial(addr)
	if err != nil {
		return nil, err
	}
	fetch := wire.FetchRequest(12, topic, map[int32]int64{0: 0}, 0, 0, 1024)
	if err = conn.SendFrame(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, fetch, 0)); err == nil {
		_, err = conn.ReceiveFrame()
	}
	if err != nil {
		conn.Close()
	}
	return conn, err
}

func clientTrackingRow() *workload {
	w := scaleClusterRow("client-tracking", "share of a broker's CPU that tracks 32 unbatched producers", 1, measureClientTracking)
	w.config = map[string]string{"admin.listener": "127.0.0.1:0", "admin.pprof.enable": "true"}
	w.goals = []goal{lower("CPU %", 0, 0).atMost(1)}
	return w
}

// measureClientTracking reads the cost from a CPU profile, because the difference between two builds would vanish in the noise. The
// producers share one client ID, and so one lock.
func measureClientTracking(ctx context.Context, c *scaleCluster) error {
	url, err := findConsoleURL(c.all[0])
	if err != nil {
		return err
	}
	e := *c.env
	e.broker, e.brokers = c.all[0], c.all
	profile := filepath.Join(e.dir, "cpu.pprof")
	downloaded := make(chan error, 1)
	go func() {
		downloaded <- saveProfile(ctx, fmt.Sprint(url, "debug/pprof/profile?seconds=", max(int(e.length().Seconds()), 1)), profile)
	}()
	produced, err := unbatched(trackedProducers, 16, 1, nil)(ctx, &e)
	if err := errors.Join(err, <-downloaded); err != nil {
		return err
	}
	report, err := exec.CommandContext(ctx, "go", "tool", "pprof", "-top", "-nodefraction=0", "-focus", `monitor/clients\.|\.trackRequest$`, profile).Output()
	if err != nil {
		return fmt.Errorf("pprof: %w", err)
	}
	share := regexp.MustCompile(`accounting for \S+ ([\d.]+)% of`).FindSubmatch(report)
	if share == nil {
		return fmt.Errorf("unexpected output of pprof: %s", report)
	}
	c.values = values{"records/s": produced["records/s"]}
	c.values["CPU %"], err = strconv.ParseFloat(string(share[1]), 64)
	return err
}

func saveProfile(ctx context.Context, url, path string) error {
	profile, err := download(ctx, url)
	return errors.Join(err, os.WriteFile(path, profile, 0o600))
}

func download(ctx context.Context, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
