package node

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

var configResources = map[string]struct {
	kind kmsg.ConfigResourceType
	name string
	keys *config.Set
}{
	"cluster": {4, "", config.Brokers}, "broker": {4, "1", config.Brokers}, "topic": {2, "t", config.Topics},
	"group": {32, "g", config.Groups}, "client": {16, "c", config.Clients},
}

// alterConfig sets "key=value" or deletes "key", and returns the error code and message.
func alterConfig(t *testing.T, cl *kgo.Client, resource, change string, validateOnly bool) (protocol.Error, string) {
	t.Helper()
	key, value, set := strings.Cut(change, "=")
	c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value}
	if !set {
		c.Op = kmsg.IncrementalAlterConfigOpDelete
	}
	r := configResources[resource]
	req := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: r.kind, ResourceName: r.name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{c},
	}}}
	resp, err := req.RequestWith(testContext(t), cl)
	if err != nil {
		t.Fatal(err)
	}
	if result := resp.Resources[0]; result.ErrorCode != 0 {
		return protocol.Error(result.ErrorCode), *result.ErrorMessage
	}
	return 0, ""
}

// expectedCode returns Kafka's error code, except for the differences listed in decision 0026.
func expectedCode(k *config.Key, value string, kafka protocol.Error) protocol.Error {
	switch {
	case k.Status == config.Rejected && value != k.Default,
		k.Name == "log.flush.interval.ms" && strings.HasPrefix(value, "-"):
		return protocol.ErrInvalidRequest // as at startup
	case k == config.Providers.Key && value != "":
		return protocol.ErrInvalidRequest // only the static config can declare one (decision 0060)
	case k == config.SASLEnabledMechanisms.Key, k == config.SASLJAASConfig.Key,
		k == config.KerberosPrincipalRules.Key, k == config.KerberosServiceName.Key:
		return protocol.ErrInvalidRequest // read only at startup
	case k == config.SSLClientAuth.Key && value == "required",
		(k.Name == "ssl.provider" || k.Name == "ssl.trustmanager.algorithm") && value == "x":
		return protocol.ErrInvalidRequest // a restriction that would not be enforced (decision 0059)
	case k.Type == config.TypeClass && value == k.Default && k.Null && kafka != 0,
		k.Name == "metric.reporters" && value != ",":
		return 0 // no class is loaded
	case k == config.NumReplicaFetchers.Key && (value == "3" || value == "2147483647"):
		return 0 // a change need not stay within twice the current value (decision 0083)
	case strings.HasSuffix(k.Name, ".throttled.replicas") && value == ",":
		return protocol.ErrInvalidConfig
	}
	return kafka
}

// TestDynamicConfigBoundaries compares the boundary values of every dynamic key with Kafka's responses.
func TestDynamicConfigBoundaries(t *testing.T) {
	file, err := os.ReadFile("testdata/dynamic_configs.tsv")
	if err != nil {
		t.Fatal(err)
	}
	n := run(t, Env{}, nil)
	cl := client(t, n)
	produce(t, cl, "t", 0, 1)
	covered := make(map[*config.Key]bool)
	for _, line := range strings.Split(strings.TrimSpace(string(file)), "\n")[1:] {
		f := strings.Split(strings.ReplaceAll(line, `"`, ""), "\t")
		k := configResources[f[0]].keys.Get(f[1])
		kafka, _ := strconv.Atoi(f[2])
		covered[k] = true
		for _, value := range f[3:] {
			want := protocol.Error(kafka)
			if f[0] != "cluster" || k.Mode != config.PerBroker {
				want = expectedCode(k, value, want)
			}
			got, text := alterConfig(t, cl, f[0], k.Name+"="+value, true)
			named := strings.Contains(text, k.Name) || strings.HasPrefix(text, "Tiered Storage") // Kafka's message
			if got != want || got != 0 && !named {
				t.Errorf("%s %s=%s: error %d %q, want %d and the key", f[0], k.Name, value, got, text, want)
			}
		}
	}
	for _, r := range configResources {
		for k := range r.keys.All() {
			if !covered[k] && !k.JockoOnly && (r.keys != config.Brokers || k.Mode != config.ReadOnly) {
				t.Errorf("%s has no boundary values", k.Name)
			}
		}
	}
}

func TestDynamicConfigIsValidatedAcrossLayers(t *testing.T) {
	n := run(t, Env{}, config.Map{"log.cleaner.dedupe.buffer.size": "2000000"})
	cl := client(t, n)
	for _, c := range []struct {
		resource, change string
		ok               bool
	}{
		{"broker", "log.cleaner.threads=2", false}, // the static buffer is too small
		{"cluster", "log.cleaner.dedupe.buffer.size=4000000", true},
		{"broker", "log.cleaner.threads=2", true},
		{"cluster", "log.cleaner.dedupe.buffer.size", false},
		{"cluster", "log.cleaner.threads=134217728", false}, // masked on this broker only
		{"broker", "listener.name.plaintext.max.connections=-1", false},
		{"broker", "listener.name.nope.max.connections=1", false},
		{"cluster", "listener.name.nope.max.connections=1", false},
		{"broker", "ssl.client.auth=required", false},
		{"broker", "log.local.retention.bytes=11", true},
		{"cluster", "log.retention.bytes=10", false},
	} {
		before := n.current.Load()
		code, text := alterConfig(t, cl, c.resource, c.change, false)
		if changed := n.current.Load() != before; (code == 0) != c.ok || changed != c.ok {
			t.Errorf("%+v: error %d %q, changed %v", c, code, text, changed)
		}
	}
	legacy := kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: 4}}}
	if resp, err := legacy.RequestWith(testContext(t), cl); err != nil || resp.Resources[0].ErrorCode == 0 {
		t.Errorf("AlterConfigs removed a default that the broker needs: %+v, %v", resp, err)
	}
}

func TestStoredInvalidConfigIsIgnored(t *testing.T) {
	env := Env{FS: vfs.NewMem()}
	n := run(t, env, nil)
	if _, err := n.raft.Propose(testContext(t), []metadata.Record{&protocol.ConfigRecord{
		ResourceType: metadata.BrokerResource, Name: "log.cleaner.threads", Value: new("1000"),
	}}); err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	env.Logger = slog.New(slog.NewTextHandler(log, nil))
	n = run(t, env, nil)
	if got := config.LogCleanerThreads.In(n.current.Load()); got != 1 {
		t.Errorf("%d cleaner threads, want the default", got)
	}
	cl := client(t, n)
	for _, change := range []string{"log.cleaner.threads=1000", "log.cleaner.dedupe.buffer.size=9000000000"} {
		if code, _ := alterConfig(t, cl, "cluster", change, false); code != protocol.ErrInvalidRequest {
			t.Errorf("%s: error %d", change, code)
		}
	}
	for _, change := range []string{"log.roll.ms=5000", "log.cleaner.threads"} {
		if code, text := alterConfig(t, cl, "cluster", change, false); code != 0 {
			t.Errorf("%s: %s", change, text)
		}
	}
	if text, _ := os.ReadFile(log.Name()); strings.Count(string(text), "key=log.cleaner.threads") != 1 {
		t.Errorf("want one warning:\n%s", text)
	}
}

func TestCleanerResourcesAreCapped(t *testing.T) {
	const memory = 512 << 20
	o := capCleaner(cleanerOptions(config.Map{
		"log.cleaner.threads": "134217728", "log.cleaner.dedupe.buffer.size": "9223372036854775807",
		"log.cleaner.io.buffer.size": "2147483647", "log.cleaner.io.buffer.load.factor": "1e-300",
	}, memory), memory)
	if o.Threads > 128 || o.DedupeBytes+o.IOBytes > memory/2 || o.LoadFactor < 0.1 {
		t.Errorf("%+v", o)
	}
	if o := cleanerOptions(config.Map{}, memory); capCleaner(o, memory) != o {
		t.Error("the defaults are capped")
	}
}

func TestBrokerRequestLimits(t *testing.T) {
	n := run(t, Env{}, config.Map{"num.partitions": "5001"})
	broker := client(t, n).SeedBrokers()[0]
	meta, err := (&kmsg.MetadataRequest{
		AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("a")}, {Topic: new("b")}},
	}).RequestWith(testContext(t), broker)
	if err != nil || meta.Topics[0].ErrorCode != int16(protocol.ErrPolicyViolation) || n.store.Image().TopicCount() > 0 {
		t.Errorf("auto-creation of 10,002 partitions was not rejected: %v", err)
	}
	req := kmsg.DescribeConfigsRequest{
		Resources: slices.Repeat([]kmsg.DescribeConfigsRequestResource{{ResourceType: 32, ResourceName: "g"}}, 10_001),
	}
	if resp, err := req.RequestWith(testContext(t), broker); err != nil || len(resp.Resources) != 101 {
		t.Errorf("duplicates were not limited: %v", err)
	}
	for i := range req.Resources {
		req.Resources[i].ResourceName = fmt.Sprint(i)
	}
	if resp, err := req.RequestWith(testContext(t), broker); err != nil || resp.Resources[0].ErrorCode != int16(protocol.ErrPolicyViolation) {
		t.Errorf("10,001 groups were not rejected: %v", err)
	}
}

func TestDynamicProducerIDExpiration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{}, config.Map{"producer.id.expiration.check.interval.ms": "10"})
		cl := client(t, n)
		produce(t, cl, "t", 0, 1)
		log := n.dirs.Get(commitlog.TP{Topic: "t"})
		if len(log.Producers()) != 1 {
			t.Fatalf("producers: %v, want one", log.Producers())
		}
		if code, text := alterConfig(t, cl, "cluster", "producer.id.expiration.ms=1", false); code != 0 {
			t.Fatal(code, text)
		}
		time.Sleep(time.Second)
		if len(log.Producers()) > 0 {
			t.Fatal("the producer did not expire")
		}
	})
}
