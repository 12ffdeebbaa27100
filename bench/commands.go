package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// The workloads of this file time the jocko command and the control API of the test kits.

// A cli runs the jocko command against one broker. After a failure it runs nothing more, and keeps the error.
type cli struct {
	ctx    context.Context
	binary string
	broker *brokers.Broker
	dir    string
	err    error
}

func commandRow(name, title string, measure func(*cli, *env) values, goals ...goal) *workload {
	w := scaleClusterRow(name, title, 1, func(ctx context.Context, c *scaleCluster) error {
		run := &cli{ctx: ctx, broker: c.all[0], dir: c.env.dir}
		run.binary, run.err = brokers.BuildJocko(ctx)
		c.values = measure(run, c.env)
		return run.err
	})
	w.config, w.goals = map[string]string{"schema.registry.listener": "127.0.0.1:0"}, goals
	return w
}

// run returns a command's output, and the CPU seconds that the command and the broker have used.
func (c *cli) run(args ...string) (output []byte, commandCPU, brokerCPU float64) {
	if c.err != nil {
		return nil, 0, 0
	}
	cmd := exec.CommandContext(c.ctx, c.binary, append(args, "--bootstrap", c.broker.Addr, "--timeout", "1m")...)
	cmd.Dir, cmd.Stderr = c.dir, os.Stderr
	m, meterErr := (&env{brokers: []*brokers.Broker{c.broker}}).meter()
	output, err := cmd.Output()
	brokerCPU, _, stopErr := m.stop()
	if err := errors.Join(meterErr, err, stopErr); err != nil {
		c.err = fmt.Errorf("jocko %.100s: %w", strings.Join(args, " "), err)
		return nil, 0, 0
	}
	return output, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), brokerCPU
}

// medianCPU returns the CPU seconds of the command and the broker together, in the median of five runs.
func (c *cli) medianCPU(args ...string) float64 {
	runs := make([]float64, 5)
	for i := range runs {
		_, command, broker := c.run(args...)
		runs[i] = command + broker
	}
	slices.Sort(runs)
	return runs[len(runs)/2]
}

func (c *cli) writeFile(name string, data []byte) {
	c.err = errors.Join(c.err, os.WriteFile(filepath.Join(c.dir, name), data, 0o600))
}

// consume returns the records of a topic as JSON, and the command's CPU seconds.
func (c *cli) consume(topic string, records int) (lines []byte, cpu float64) {
	lines, cpu, _ = c.run("consume", topic, "--exit", "--json")
	if got := bytes.Count(lines, []byte("\n")); c.err == nil && got != records {
		c.err = fmt.Errorf("VOID: topic %s has %d records, want %d", topic, got, records)
	}
	return lines, cpu
}

func explainRow() *workload {
	return commandRow("explain-topic", "jocko explain topic among 3,000 topics that have a record", measureExplain,
		lower("explain over describe", 0, 0).atMost(3))
}

func measureExplain(c *cli, e *env) values {
	var topics []string
	for i := range e.scaled(3000) {
		topics = append(topics, "topic-"+itoa(i))
	}
	c.run(append([]string{"topic", "create"}, topics...)...)
	c.err = errors.Join(c.err, (&scaleCluster{all: []*brokers.Broker{c.broker}, topics: topics, perTopic: 1}).addRecordsAndGroups(c.ctx, 0))
	sleepUntil(c.ctx, time.Now().Add(recordAge)) // for the first flush of the new logs
	explain, describe := c.medianCPU("explain", "topic", topics[0]), c.medianCPU("topic", "describe", topics[0])
	return values{"explain CPU s": explain, "describe CPU s": describe, "explain over describe": explain / describe}
}

func driftRow() *workload {
	return commandRow("drift-check", "jocko apply --check with 10 and with 3,000 declared topics", measureDriftCheck)
}

func measureDriftCheck(c *cli, e *env) values {
	v := values{}
	for _, topics := range []int{10, e.scaled(3000)} {
		file := bytes.NewBufferString("topics:\n")
		for i := range topics {
			fmt.Fprintf(file, "  - {name: topic-%d, partitions: 1, configs: {retention.ms: 30d}}\n", i)
		}
		c.writeFile("topics.yaml", file.Bytes())
		c.run("apply", "topics.yaml")
		began := time.Now()
		c.run("apply", "topics.yaml", "--check")
		v[itoa(topics)+" topics ms"] = millisecondsSince(began)
	}
	return v
}

func formatsRow() *workload {
	return commandRow("record-formats", "the command's CPU for 500,000 records without a schema and with each type of schema", measureFormats,
		lower("produce over consume", 0, 0).atMost(2), lower("Protobuf over Avro", 0, 0).atMost(2))
}

// The schemas of the objects that writeOrders writes.
const (
	orderAvro = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"status","type":"string"},
{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[{"name":"sku","type":"string"},
{"name":"quantity","type":"int"},{"name":"price","type":"double"}]}}},{"name":"note","type":"string"},
{"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"id","type":"int"},{"name":"name","type":"string"}]}},
{"name":"total","type":"double"}]}`
	orderProtobuf = `syntax = "proto3";
message Order { int64 id = 1; string status = 2; repeated Item items = 3; string note = 4; Customer customer = 5; double total = 6; }
message Item { string sku = 1; int32 quantity = 2; double price = 3; }
message Customer { int32 id = 1; string name = 2; }`
	orderJSONSchema = `{"type":"object","required":["id","customer"],"properties":{"id":{"type":"integer"},"status":{"type":"string"},
"items":{"type":"array","items":{"type":"object","properties":{"sku":{"type":"string"},"quantity":{"type":"integer"},"price":{"type":"number"}}}},
"note":{"type":"string"},"customer":{"type":"object","properties":{"id":{"type":"integer"},"name":{"type":"string"}}},"total":{"type":"number"}}}`
)

func measureFormats(c *cli, e *env) values {
	records := e.scaled(500_000)
	_, err := writeOrders(filepath.Join(c.dir, "orders.jsonl"), records)
	c.err = errors.Join(c.err, err)
	c.writeFile("order.avsc", []byte(orderAvro))
	c.writeFile("order.proto", []byte(orderProtobuf))
	c.writeFile("order.json", []byte(orderJSONSchema))
	c.run("topic", "create", "JSON", "Avro", "Protobuf", "JSON-Schema", "copy")
	c.run("schema", "register", "JSON-Schema-value", "order.json")
	c.run("schema", "register", "Avro-value", "order.avsc")
	c.run("schema", "register", "Protobuf-value", "order.proto")
	v := values{}
	var lines []byte
	for _, format := range []string{"Avro", "Protobuf", "JSON-Schema", "JSON"} {
		_, v["load "+format+" CPU s"], _ = c.run("produce", format, "orders.jsonl", "--quiet")
		lines, v["consume "+format+" CPU s"] = c.consume(format, records)
	}
	c.writeFile("records.json", lines)
	_, v["produce --json CPU s"], _ = c.run("produce", "copy", "records.json", "--json", "--quiet")
	c.consume("copy", records)
	v["produce over consume"] = v["produce --json CPU s"] / v["consume JSON CPU s"]
	v["Protobuf over Avro"] = v["consume Protobuf CPU s"] / v["consume Avro CPU s"]
	return v
}

func kitProduceRow() *workload {
	return &workload{
		name: "kit-produce", title: "a test kit's produce, without a schema and with Avro (Jocko only)", placement: free, ownBrokers: true,
		run: measureKitProduce, goals: []goal{lower("plain ms", 0, 0).atMost(0.6), lower("Avro ms", 0, 0).atMost(0.6)},
	}
}

// measureKitProduce times the calls of the control API that the kits make.
func measureKitProduce(ctx context.Context, e *env) (values, error) {
	const records, order = 2000, `{"id":1,"status":"paid","items":[],"note":"","customer":{"id":2,"name":"c"},"total":1.5}`
	if e.kind != brokers.Jocko {
		return values{}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call, stopped, err := startControlled(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { cancel(); <-stopped }()
	err = call("/apply", `{"topics":[{"name":"plain"},{"name":"Avro"}],"schemas":[{"subject":"Avro-value","type":"avro","schema":`+orderAvro+`}]}`)
	v := values{}
	for _, topic := range []string{"plain", "Avro"} {
		record := `{"topic":"` + topic + `","value":` + order + `}`
		began := time.Now()
		for i := 0; i < records && err == nil; i++ {
			err = call("/produce", record)
		}
		v[topic+" ms"] = time.Since(began).Seconds() * 1000 / records
		began = time.Now()
		err = errors.Join(err, call("/produce-all", `{"records":[`+strings.Repeat(record+",", records-1)+record+`]}`))
		v[topic+" ms in a list"] = time.Since(began).Seconds() * 1000 / records
	}
	return v, err
}

// startControlled runs jocko dev --control until ctx ends.
func startControlled(ctx context.Context) (call func(path, body string) error, stopped <-chan struct{}, _ error) {
	binary, err := brokers.BuildJocko(ctx)
	if err != nil {
		return nil, nil, err
	}
	cmd := exec.CommandContext(ctx, binary, "dev", "--control")
	_, inErr := cmd.StdinPipe() // The process ends with its input.
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, nil, err
	}
	child, err := brokers.StartChild(cmd)
	if err != nil {
		return nil, nil, err
	}
	var ready struct {
		URL   string `json:"control_url"`
		Token string `json:"token"`
	}
	err = json.NewDecoder(out).Decode(&ready)
	return func(path, body string) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, ready.URL+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Authorization", "Bearer "+ready.Token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err == nil && resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", path, text)
		}
		return err
	}, child.Done(), err
}
