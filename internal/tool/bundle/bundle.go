// Package bundle collects a cluster's state, configs, metrics and profiles in one archive, for a bug report. It is an
// ordinary client, and changes nothing.
//
// The invariant is that an archive has neither records nor secrets. It reads no record, and redacts all text.
package bundle

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/redact"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
)

// Options configures Write.
type Options struct {
	Timeout time.Duration // of each part; it must be positive
	// AdminAddresses are the host:port of admin endpoints. If there are none, they are derived from the brokers' configs.
	AdminAddresses []string
	// Dial connects to admin endpoints. Nil selects the network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Manifest is manifest.json, the archive's table of contents. Its lists are sorted and never nil.
type Manifest struct {
	Created time.Time  `json:"created"`
	Files   []string   `json:"files"` // except the manifest
	Missing []Omission `json:"missing"`
}

// An Omission is a file that is absent or incomplete.
type Omission struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// Write writes a gzip-compressed tar archive to w. Whatever it cannot collect is in the manifest. It fails only if w does or
// ctx ends, and then leaves w with an unusable archive.
func Write(ctx context.Context, adm client.Client, w io.Writer, opt Options) (*Manifest, error) {
	c := &collector{adm: adm, opt: opt, files: make(map[string][]byte), missing: []Omission{}}
	c.addState(ctx, "health.json", func(ctx context.Context) (any, error) { return client.CheckHealth(ctx, adm) })
	c.addState(ctx, "cluster.json", func(ctx context.Context) (any, error) { return client.DescribeCluster(ctx, adm) })
	c.addState(ctx, "voters.json", func(ctx context.Context) (any, error) { return client.DescribeLastKnownVoters(ctx, adm) })
	c.addState(ctx, "partitions.json", func(ctx context.Context) (any, error) { return client.ListPartitions(ctx, adm) })
	c.addState(ctx, "log-dirs.json", func(ctx context.Context) (any, error) { return client.DescribeLogDirs(ctx, adm, nil, nil) })
	c.addState(ctx, "mirrors.json", func(ctx context.Context) (any, error) { return client.ListMirrorsIfSupported(ctx, adm) })
	c.addState(ctx, "backup.json", func(ctx context.Context) (any, error) { return client.ReadBackupStatusIfSupported(ctx, adm) })
	c.addState(ctx, "groups.json", c.describeGroups)
	c.addState(ctx, "configs/topics.json", c.describeTopicConfigs)
	c.addState(ctx, "configs/brokers.json", func(ctx context.Context) (any, error) { return client.DescribeBrokerConfigs(ctx, adm) })
	c.addState(ctx, "doctor.json", func(ctx context.Context) (any, error) {
		// The doctor has two phases. A bundle must contain no records, which the error of a connector can quote.
		return doctor.Run(ctx, adm, doctor.Options{Timeout: opt.Timeout / 2, Skip: []string{"connect"}})
	})
	for _, address := range c.listAdminAddresses(ctx) {
		c.addEndpoint(ctx, address)
	}
	c.tasks.Wait()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return c.writeArchive(w)
}

// A collector gathers the files of an archive concurrently.
type collector struct {
	adm   client.Client
	opt   Options
	tasks sync.WaitGroup

	mu      sync.Mutex
	files   map[string][]byte
	missing []Omission
}

// add starts to collect a file. collect may return both content and the error that says what it lacks.
func (c *collector) add(ctx context.Context, name string, collect func(context.Context) ([]byte, error)) {
	c.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
		defer cancel()
		content, err := collect(ctx)
		c.omit(name, err)
		c.mu.Lock()
		defer c.mu.Unlock()
		if content != nil {
			c.files[name] = content
		}
	})
}

// omit records why a file is absent or incomplete. It ignores nil.
func (c *collector) omit(name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if incomplete, ok := errors.AsType[*client.Incomplete](err); ok {
		for _, m := range incomplete.Missing {
			c.missing = append(c.missing, Omission{name, m.Text})
		}
	} else if err != nil {
		c.missing = append(c.missing, Omission{name, client.ErrorText(err)})
	}
}

// addState collects the result of a client call as JSON.
func (c *collector) addState(ctx context.Context, name string, describe func(context.Context) (any, error)) {
	c.add(ctx, name, func(ctx context.Context) ([]byte, error) {
		var incomplete client.Incomplete
		state, err := describe(ctx)
		if err := incomplete.Absorb(err); err != nil {
			return nil, err
		}
		content, err := encodeRedacted(state)
		return content, cmp.Or(err, incomplete.Err())
	})
}

func (c *collector) describeGroups(ctx context.Context) (any, error) {
	var incomplete client.Incomplete
	listed, err := client.ListGroups(ctx, c.adm, nil, nil)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	var names []string
	for _, g := range listed {
		names = append(names, g.Group)
	}
	groups, failed, err := client.LookupGroups(ctx, c.adm, names)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	c.omit("groups.json", client.JoinGroupErrors(names, failed))
	c.omit("groups.json", client.AddGroupOffsets(ctx, c.adm, groups))
	for _, g := range groups {
		for i := range g.Partitions {
			g.Partitions[i].Metadata = "" // applications store their own data there
		}
	}
	return groups, incomplete.Err()
}

func (c *collector) describeTopicConfigs(ctx context.Context) (any, error) {
	topics, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	all := []client.Configs{}
	for names := range slices.Chunk(topics.Names(), 100) {
		var resources []client.ConfigResource
		for _, name := range names {
			resources = append(resources, client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: name})
		}
		found, err := client.DescribeConfigs(ctx, c.adm, resources, nil, false)
		c.omit("configs/topics.json", err)
		for _, topic := range found {
			// The brokers' configs have the inherited values.
			topic.Configs = slices.DeleteFunc(topic.Configs, func(e client.ConfigEntry) bool {
				return e.Source != kmsg.ConfigSourceDynamicTopicConfig.String()
			})
			all = append(all, topic)
		}
	}
	return all, nil
}

// encodeRedacted returns v as indented JSON, with redact.Text applied to every string.
func encodeRedacted(v any) ([]byte, error) {
	encoded, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(encoded))
	d.UseNumber() // a float64 would round offsets
	var tree any
	if err := d.Decode(&tree); err != nil {
		return nil, err
	}
	return json.MarshalIndent(redactTree(tree), "", "  ")
}

func redactTree(node any) any {
	switch node := node.(type) {
	case string:
		return redact.Text(node)
	case []any:
		for i := range node {
			node[i] = redactTree(node[i])
		}
	case map[string]any:
		for key := range node {
			node[key] = redactTree(node[key])
		}
	}
	return node
}

// listAdminAddresses returns the admin endpoints to query, and records those whose address is unknown.
func (c *collector) listAdminAddresses(ctx context.Context) (addresses []string) {
	if len(c.opt.AdminAddresses) > 0 {
		return c.opt.AdminAddresses
	}
	ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	brokers, err := client.ListRegisteredBrokers(ctx, c.adm)
	c.omit("admin/", err)
	configs, err := client.DescribeBrokerConfigs(ctx, c.adm)
	c.omit("admin/", err)
	for _, b := range brokers {
		i := slices.IndexFunc(configs, func(found client.Configs) bool { return found.Name == strconv.Itoa(int(b.ID)) })
		if i < 0 {
			continue
		}
		var port string
		for _, e := range configs[i].Configs {
			if e.Key == "admin.listener" {
				_, port, _ = net.SplitHostPort(e.ValueText()) // it is empty if the endpoint is disabled
			}
		}
		if port == "" {
			c.omit("admin/", fmt.Errorf("broker %d has no admin.listener", b.ID))
			continue
		}
		addresses = append(addresses, net.JoinHostPort(b.Host, port))
	}
	return addresses
}

// profiles hold stack traces and counts, and no contents of memory. The command line is left out, because it may have secrets.
var profiles = []string{"goroutine", "heap", "profile"}

const (
	cpuProfileSeconds = 2
	maxResponseBytes  = 256 << 20 // of an admin endpoint
)

func (c *collector) addEndpoint(ctx context.Context, address string) {
	dir := "admin/" + url.QueryEscape(strings.ReplaceAll(address, ":", "_")) + "/" // a broker chooses its host name
	c.add(ctx, dir+"metrics.txt", func(ctx context.Context) (redacted []byte, err error) {
		page, err := c.fetch(ctx, "http", address, "/metrics")
		for line := range strings.Lines(string(page)) {
			redacted = append(redacted, strings.TrimSuffix(redact.Text(line), "\n")+"\n"...)
		}
		return redacted, err
	})
	for _, name := range profiles {
		path := "/debug/pprof/" + name
		if name == "profile" {
			path += fmt.Sprint("?seconds=", cpuProfileSeconds)
		}
		c.add(ctx, dir+name+".pprof", func(ctx context.Context) ([]byte, error) { return c.fetch(ctx, "http", address, path) })
	}
}

// fetch returns the body of a 200 response. It switches to TLS if the endpoint requires that. Like `jocko health`, it sends
// no secret and does not verify the certificate.
func (c *collector) fetch(ctx context.Context, scheme, address, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: c.opt.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	isProfile := path != "/metrics"
	switch {
	case resp.StatusCode == http.StatusBadRequest && scheme == "http":
		return c.fetch(ctx, "https", address, path)
	case isProfile && resp.StatusCode == http.StatusNotFound:
		return nil, errors.New("the broker does not have admin.pprof.enable set")
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the admin endpoint responded with %s", resp.Status)
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxResponseBytes))
	if err != nil {
		return nil, err
	}
	return body, nil
}

func (c *collector) writeArchive(w io.Writer) (*Manifest, error) {
	slices.SortStableFunc(c.missing, func(a, b Omission) int { return cmp.Compare(a.File, b.File) })
	manifest := &Manifest{Created: time.Now().UTC(), Files: append([]string{}, slices.Sorted(maps.Keys(c.files))...), Missing: c.missing}
	var err error
	if c.files["manifest.json"], err = encodeRedacted(manifest); err != nil {
		return nil, err
	}
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	for _, name := range append([]string{"manifest.json"}, manifest.Files...) {
		content := c.files[name]
		header := &tar.Header{Name: "jocko-bundle/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: manifest.Created}
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(content); err != nil {
			return nil, err
		}
	}
	return manifest, errors.Join(archive.Close(), compressed.Close())
}
