package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/interop/brokers"
)

const (
	schemaCount       = 100_000
	versionsOfSubject = 10
	schemaClients     = 8
)

// loadSchemas registers schemas, and restarts the broker. It measures the time from process start until a schema can be
// read, peak memory, and the latency of lookups by one client. It has no values for Kafka.
func loadSchemas(ctx context.Context, e *env) (values, error) {
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	b, registry, err := startRegistry(ctx, e)
	if err != nil {
		return nil, err
	}
	defer func() { b.Kill() }()
	defer registry.transport.CloseIdleConnections()
	count := e.scaled(schemaCount)
	began := time.Now()
	if err := registry.fill(ctx, count); err != nil {
		return nil, err
	}
	v := values{"registrations/s": float64(count) / time.Since(began).Seconds()}
	if err := registry.restart(ctx, b, count); err != nil {
		return nil, err
	}
	v["load s"] = time.Since(b.Started).Seconds()
	var latencies histogram
	for range count {
		began := time.Now()
		if err := registry.send(ctx, http.MethodGet, "/schemas/ids/"+itoa(1+rand.IntN(count)), ""); err != nil {
			return nil, err
		}
		latencies.add(int64(time.Since(began)))
	}
	latencies.fill(v, "lookup ")
	u, err := b.Usage()
	v["peak RSS MiB"] = float64(u.Peak) / mib
	return v, err
}

// A spelledSchema is a template for a schema, as a user registers it and as a client sends it. %d is a field's number,
// and %s the list of fields.
type spelledSchema struct{ format, outer, separator, registeredField, sentField string }

var spelledSchemas = []spelledSchema{
	{
		"AVRO", `{"type":"record","name":"Event","fields":[%s]}`, ",",
		`{"name":"attribute_%d","type":"double","default":1}`, `{"name":"attribute_%d","type":"double","default":1.0}`,
	},
	{
		"PROTOBUF", `syntax = "proto3"; message Event { %s } message Value {}`, " ",
		"Value attribute_%d = %[1]d;", ".Value attribute_%d = %[1]d;",
	},
	{
		"JSON", `{"type":"object","properties":{%s}}`, ",",
		`"attribute_%d":{"type":"number","maximum":1e3}`, `"attribute_%d":{"maximum":1000,"type":"number"}`,
	},
}

// body returns the request for a version, which has 12 fields.
func (s spelledSchema) body(field string, version int) string {
	return s.listFields(field, version, 12)
}

// listFields returns the request for a schema that has count fields with consecutive numbers.
func (s spelledSchema) listFields(field string, first, count int) string {
	var fields []string
	for f := range count {
		fields = append(fields, fmt.Sprintf(field, first+f))
	}
	body, _ := json.Marshal(map[string]string{"schemaType": s.format, "schema": fmt.Sprintf(s.outer, strings.Join(fields, s.separator))})
	return string(body)
}

// findSchemas looks up each of 1,000 versions of a subject in another spelling, in each format. The first lookup after
// a restart parses all versions, and is also reported separately. It has no values for Kafka.
func findSchemas(ctx context.Context, e *env) (values, error) {
	const versions = 1000
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	b, registry, err := startRegistry(ctx, e)
	if err != nil {
		return nil, err
	}
	defer func() { b.Kill() }()
	defer registry.transport.CloseIdleConnections()
	if err := registry.send(ctx, http.MethodPut, "/config", `{"compatibility":"NONE"}`); err != nil {
		return nil, err
	}
	for _, s := range spelledSchemas {
		for i := range versions {
			if err := registry.send(ctx, http.MethodPost, "/subjects/"+s.format+"/versions", s.body(s.registeredField, i+1)); err != nil {
				return nil, err
			}
		}
	}
	if err := registry.restart(ctx, b, 1); err != nil {
		return nil, err
	}
	v := values{}
	var latencies histogram
	for _, s := range spelledSchemas {
		for i := range versions {
			began := time.Now()
			if err := registry.send(ctx, http.MethodPost, "/subjects/"+s.format, s.body(s.sentField, i+1)); err != nil {
				return nil, err
			}
			latencies.add(int64(time.Since(began)))
			if i == 0 {
				v["first "+s.format+" ms"] = time.Since(began).Seconds() * 1000
			}
		}
	}
	latencies.fill(v, "lookup ")
	return v, nil
}

// registerTransitively registers 300 versions with the level FULL_TRANSITIVE, and times the last ten. The versions either have 12
// fields each, or grow to 300. It has no values for Kafka.
func registerTransitively(ctx context.Context, e *env) (values, error) {
	const versions, timed = 300, 10
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	b, registry, err := startRegistry(ctx, e)
	if err != nil {
		return nil, err
	}
	defer b.Kill()
	defer registry.transport.CloseIdleConnections()
	err = registry.send(ctx, http.MethodPut, "/config", `{"compatibility":"FULL_TRANSITIVE"}`)
	v := values{}
	for _, s := range spelledSchemas[:2] { // Adding a property to a JSON Schema is not compatible in both directions.
		for name, body := range map[string]func(version int) string{
			"12 fields": func(version int) string { return s.body(s.registeredField, version) },
			"growing":   func(version int) string { return s.listFields(s.registeredField, 1, version) },
		} {
			for version := 1; version <= versions && err == nil; version++ {
				began := time.Now()
				err = registry.send(ctx, http.MethodPost, "/subjects/"+s.format+name[:2]+"/versions", body(version))
				if version > versions-timed {
					v[s.format+" "+name+" ms"] += time.Since(began).Seconds() * 1000 / timed
				}
			}
		}
	}
	return v, err
}

func startRegistry(ctx context.Context, e *env) (*brokers.Broker, registryClient, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, registryClient{}, err
	}
	l.Close()
	b, err := brokers.Start(ctx, e.kind, brokers.Options{Dir: e.dir, Config: map[string]string{"schema.registry.listener": l.Addr().String()}})
	return b, registryClient{"http://" + l.Addr().String(), &http.Transport{MaxIdleConnsPerHost: schemaClients}}, err
}

type registryClient struct {
	url       string
	transport *http.Transport
}

// restart returns once the restarted broker serves a schema.
func (r registryClient) restart(ctx context.Context, b *brokers.Broker, id int) error {
	if err := b.Stop(); err != nil {
		return err
	}
	if err := b.Restart(ctx); err != nil {
		return err
	}
	return r.send(ctx, http.MethodGet, "/schemas/ids/"+itoa(id), "")
}

// fill registers count different schemas of about 600 bytes, each compatible with its subject's previous one.
func (r registryClient) fill(ctx context.Context, count int) error {
	var next atomic.Int64
	clients, ctx := errgroup.WithContext(ctx)
	for range schemaClients {
		clients.Go(func() error {
			for i := int(next.Add(1)); i <= count; i = int(next.Add(1)) {
				subject := i % (count / versionsOfSubject)
				var fields []string
				for f := range 11 {
					fields = append(fields, fmt.Sprintf(`{"name":"attribute_%d","type":"string"}`, f))
				}
				fields = append(fields, fmt.Sprintf(`{"name":"added_%d","type":["null","long"],"default":null,"doc":"An optional field."}`, i))
				body, _ := json.Marshal(map[string]string{"schema": fmt.Sprintf(
					`{"type":"record","name":"Event%d","namespace":"com.example.events","fields":[%s]}`, subject, strings.Join(fields, ","))})
				if err := r.send(ctx, http.MethodPost, fmt.Sprintf("/subjects/events-%d-value/versions", subject), string(body)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return clients.Wait()
}

func (r registryClient) send(ctx context.Context, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, r.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := r.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return err
}
