package client

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestCompareAPIs covers API keys that only one side supports.
func TestCompareAPIs(t *testing.T) {
	resp := kmsg.NewPtrApiVersionsResponse()
	for _, key := range []int16{1, 9999} {
		k := kmsg.NewApiVersionsResponseApiKey()
		k.ApiKey, k.MinVersion, k.MaxVersion = key, 2, 5
		resp.ApiKeys = append(resp.ApiKeys, k)
	}
	found := map[int16]string{}
	for _, a := range compareAPIs(resp) {
		found[a.Key] = a.Name + " " + a.Broker.String() + " " + a.Kafka.String()
	}
	if found[0] != "Produce - 0-13" || found[1] != "Fetch 2-5 4-18" ||
		!strings.HasSuffix(found[9999], " 2-5 -") || found[4] != "" {
		t.Errorf("got %v", found)
	}
}

// TestParseTrims parses files in the format of kafka-delete-records.
func TestParseTrims(t *testing.T) {
	plan, err := ParseTrims(strings.NewReader(`{"version":1,"partitions":[` +
		`{"topic":"u","partition":0,"offset":-1},{"topic":"t","partition":1,"offset":5}]}`))
	if err != nil || len(plan) != 2 || plan[0] != (Trim{"t", 1, 5, 0, "planned", ""}) ||
		plan[1] != (Trim{"u", 0, -1, 0, "planned", ""}) {
		t.Errorf("got %+v, %v", plan, err)
	}
	for in, want := range map[string]string{
		``:                  "the file is empty",
		`{"partitions":[]}`: "lists no partitions",
		`{"partitions":[{"topic":"t"}]}`: "partition 1 of the list: want topic, partition and " +
			"offset",

		`{"version":2,"partitions":[]}`: "unsupported version 2",
		`{"partition":[]}`:              "unknown field",
		`{"partitions":[]} {}`:          "unexpected data after the JSON object",

		`{"partitions":[{"topic":"t","partition":0,"offset":-2}]}`: "negative partition or offset",
		`{"partitions":[{"topic":"t","partition":0,"offset":1},` +
			`{"topic":"t","partition":0,"offset":2}]}`: "t-0 is listed twice",
	} {
		if _, err := ParseTrims(strings.NewReader(in)); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", in, err, want)
		}
	}
}

// TestNewLogDir converts the responses for a directory with a future log and for an offline one.
func TestNewLogDir(t *testing.T) {
	online := protocol.DescribeLogDirsResponseDescribeLogDirsResult{
		LogDir: "/a", TotalBytes: 5, UsableBytes: 1,
		Topics: []protocol.DescribeLogDirsResponseDescribeLogDirsTopic{{
			Name: "t",
			Partitions: []protocol.DescribeLogDirsResponseDescribeLogDirsPartition{
				{PartitionIndex: 1, PartitionSize: 700, OffsetLag: 9, IsFutureKey: true},
				{PartitionIndex: 0, PartitionSize: 700},
			},
		}},
	}
	d := newLogDir(2, &online)
	if d.Broker != 2 || d.Dir != "/a" || *d.Total != 5 || *d.Usable != 1 || d.Size() != 1400 ||
		d.Partitions[0] != (DirPartition{"t", 0, 700, 0, false}) ||
		d.Partitions[1] != (DirPartition{"t", 1, 700, 9, true}) || d.Error != "" {
		t.Errorf("got %+v", d)
	}
	offline := protocol.DescribeLogDirsResponseDescribeLogDirsResult{LogDir: "/b", ErrorCode: kerr.KafkaStorageError.Code}
	if d := newLogDir(2, &offline); d.Total != nil || !strings.Contains(d.Error, "STORAGE_ERROR") {
		t.Errorf("got %+v", d)
	}
}
