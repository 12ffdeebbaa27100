package main

import (
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// TestLogDirs prints a directory with a future log, and an offline directory.
func TestLogDirs(t *testing.T) {
	total, usable := int64(5_000_000), int64(1_000_000)
	dirs := []client.LogDir{
		{Broker: 2, Dir: "/a", Total: &total, Usable: &usable, Partitions: []client.DirPartition{
			{Topic: "t", Size: 700}, {Topic: "t", Partition: 1, Size: 700, Lag: 9, Future: true},
		}},
		{Broker: 2, Dir: "/b", Error: "KAFKA_STORAGE_ERROR"},
	}
	var out strings.Builder
	c := logDirs{long: true}
	if err := c.print(&out, dirs); err != nil {
		t.Fatal(err)
	}
	want := `BROKER  DIR  STATE    LOGS  SIZE    FREE    DISK
2       /a   online   2     1.4 kB  1.0 MB  5.0 MB
2       /b   offline  0     0 B     -       -
total: 2 logs, 1.4 kB

BROKER  DIR  TOPIC  PARTITION  BYTES  LAG  LOG
2       /a   t      0          700    0    current
2       /a   t      1          700    9    future
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", out.String(), want)
	}
}

// TestAPIDifference compares ranges of versions.
func TestAPIDifference(t *testing.T) {
	r := func(min, max int16) *client.VersionRange {
		return &client.VersionRange{
			Min: min,
			Max: max,
		}
	}
	for _, test := range []struct {
		broker, kafka *client.VersionRange
		want          string
	}{
		{r(0, 3), r(0, 3), "-"},
		{nil, r(0, 3), "not served"},
		{r(0, 3), nil, "not in Kafka 4.4"},
		{r(0, 2), r(0, 3), "older"},
		{r(1, 4), r(0, 3), "newer"},
		{r(1, 3), r(0, 3), "different min version"},
	} {
		a := client.APIVersion{Broker: test.broker, Kafka: test.kafka}
		if got := difference(&a); got != test.want {
			t.Errorf("broker %v, Kafka %v: got %s; want %s", test.broker, test.kafka, got, test.want)
		}
	}
}

// TestKafkaRelease checks that the client package and the binary refer to the same Kafka release.
func TestKafkaRelease(t *testing.T) {
	if client.KafkaRelease != kafkaVersion {
		t.Errorf("Kafka version mismatch: library has %s, binary has %s", client.KafkaRelease, kafkaVersion)
	}
}
