package interop

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/brokers"
)

const shareRecords = 100

// TestShareConsumers has each client consume a topic in a share group. The client prints the key and delivery count
// of each record, releases the offsets that end in 3 once, and rejects those that end in 7.
func TestShareConsumers(t *testing.T) {
	t.Parallel()
	t.Run("java", func(t *testing.T) {
		t.Parallel()
		group, topic := testShareConsumer(t, func(ctx context.Context, args ...string) *exec.Cmd {
			return brokers.Java(ctx, javaClassPath(t), "ShareWorker", args...)
		})
		testShareGroupsTool(t, group, topic)
	})
	t.Run("confluent-kafka", func(t *testing.T) {
		t.Parallel()
		testShareConsumer(t, func(ctx context.Context, args ...string) *exec.Cmd {
			return exec.CommandContext(ctx, python(t), append([]string{"python/share_worker.py"}, args...)...)
		})
	})
}

func testShareConsumer(t *testing.T, worker func(context.Context, ...string) *exec.Cmd) (group, topic string) {
	topic = newTopic(t, 1)
	group, queue := topic+"-group", newTopic(t, 1, "errors.deadletterqueue.group.enable=true")
	seed(t, topic, shareRecords)
	setGroupConfigs(t, group, "share.auto.offset.reset=earliest", "errors.deadletterqueue.topic.name="+queue,
		"errors.deadletterqueue.copy.record.enable=true")
	var want []string
	for i := range shareRecords {
		want = append(want, key(i)+" 1\n")
		if i%10 == 3 {
			want = append(want, key(i)+" 2\n")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	out := output(t, worker(ctx, target(t).Addr, group, topic, fmt.Sprint(len(want))), "")
	slices.Sort(want)
	if !slices.Equal(slices.Sorted(strings.Lines(out)), want) {
		t.Errorf("printed:\n%s", out)
	}
	for i, r := range readAll(t, queue, 0, shareRecords/10) {
		if string(r.Value) != value(10*i+7) {
			t.Errorf("dead letter %d is %s", i, r.Value)
		}
	}
	return group, topic
}

func setGroupConfigs(t *testing.T, group string, configs ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, c := range configs {
		name, value, _ := strings.Cut(c, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	resp, err := dial(t).Do(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// testShareGroupsTool runs Kafka's tools on an empty group that has consumed its topic.
func testShareGroupsTool(t *testing.T, group, topic string) {
	addr := target(t).Addr
	shareGroups := func(args ...string) string {
		t.Helper()
		return tool(t, "", "share-groups", append([]string{"--bootstrap-server", addr}, args...)...)
	}
	expectRow(t, shareGroups("--list", "--state"), group, "Empty")
	expectRow(t, shareGroups("--reset-offsets", "--group", group, "--topic", topic, "--to-datetime",
		baseTime.Add(95*time.Second).UTC().Format("2006-01-02T15:04:05.000"), "--execute"), group, topic, "0", "95")
	expectRow(t, shareGroups("--describe", "--group", group), group, topic, "0", "95", "5")
	out := tool(t, "", "console-share-consumer", "--bootstrap-server", addr, "--group", group, "--topic", topic, "--max-messages", "5")
	contains(t, out, value(95), value(99))
	expectMatch(t, dumpInternal(t, "__share_group_state", "--share-group-state-decoder"),
		`key: {"type":"1","data":{"groupId":"`+group+`","topicId":"[^"]+","partition":0}} payload: {"version":"0",.*"deliveryState":3`)
	contains(t, shareGroups("--delete-offsets", "--group", group, "--topic", topic), "Successful")
	contains(t, shareGroups("--delete", "--group", group), "was successful")
}
