package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
)

// Derived sizes are returned only when requested by name.
func TestDerivedSizes(t *testing.T) {
	n := run(t, Env{}, config.Map{})
	cl := client(t, n)
	share := map[string]*string{"retention.topic.bytes": kadm.StringPtr("80000000")}
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 4, 1, share, "t"); err != nil {
		t.Fatal(err)
	}
	n.disks.Pass(t.Context())
	describe := func(names ...string) map[string]kmsg.DescribeConfigsResponseResourceConfig {
		req, r := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName, r.ConfigNames = kmsg.ConfigResourceTypeTopic, "t", names
		req.Resources = append(req.Resources, r)
		resp, err := req.RequestWith(testContext(t), cl)
		if err != nil {
			t.Fatal(err)
		}
		found := make(map[string]kmsg.DescribeConfigsResponseResourceConfig)
		for _, c := range resp.Resources[0].Configs {
			found[c.Name] = c
		}
		return found
	}
	named := describe("effective.retention.bytes", "effective.segment.bytes")
	for name, want := range map[string]string{
		"effective.retention.bytes": "80000000", "effective.segment.bytes": "5000000",
	} {
		if c := named[name]; c.Value == nil || *c.Value != want || !c.ReadOnly || c.Source != 100 {
			t.Errorf("%s: %+v, want %s", name, c, want)
		}
		if _, listed := describe()[name]; listed {
			t.Errorf("%s is listed among the settable configs", name)
		}
	}

	smaller := []kadm.AlterConfig{{Name: "segment.bytes", Value: kadm.StringPtr("2000000")}}
	if _, err := kadm.NewClient(cl).AlterTopicConfigs(testContext(t), smaller, "t"); err != nil {
		t.Fatal(err)
	}
	n.disks.Pass(t.Context())
	if c := describe("effective.segment.bytes")["effective.segment.bytes"]; c.Value == nil || *c.Value != "2000000" {
		t.Errorf("effective.segment.bytes: got %+v, want the smaller segment.bytes", c)
	}
}
