package config

import (
	"strings"
	"testing"
)

func TestInvalidTopicPolicy(t *testing.T) {
	for text, want := range map[string]string{
		"partitions<=1":                        "must start with a topic name",
		"a*b: partitions<=1":                   "must start with a topic name",
		"a: partitions<=1; a: partitions<=2":   "two rules",
		"a: partitions<=1, b: partitions<=2":   "want NAME<=NUMBER",
		"a: partitions<=1 retention.ms<=2":     "want NAME<=NUMBER",
		"a:":                                   "want NAME<=NUMBER",
		"a: partitions<2":                      "want NAME<=NUMBER",
		"a: partition<=2":                      "no such topic config",
		"a: retention.ms<=7d":                  "Not a number",
		"a: cleanup.policy<=delete":            "compare a number",
		"a: cleanup.policy=remove":             "must be one of",
		"a: total.partitions>=1":               "only <=",
		"a: configs=retention.ms|retention.hr": "must be one of",
	} {
		if err := TopicPolicy.Check(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestTopicPolicyConfigs(t *testing.T) {
	const week = "*: retention.ms<=604800000"
	parse := func(text string) Map {
		m, _ := ParseProperties([]byte(strings.ReplaceAll(text, " ", "\n")))
		return m
	}
	for _, c := range []struct {
		policy, before, after string // before is "new" for a new topic
		allowed               bool
	}{
		{week, "new", "", true},
		{week, "new", "retention.ms=604800001", false},
		{week, "new", "retention.ms=-1", false},
		{week + "; acme.*: retention.ms<=-1", "new", "retention.ms=-1", true},
		{week + "; acme.*: partitions<=1; other.*: retention.ms<=-1", "new", "retention.ms=-1", false},
		{"acme.a*: retention.ms>=9; acme.a: retention.ms<=5", "new", "retention.ms=+05", true},
		{"*: retention.ms>=5, retention.ms<=9", "new", "retention.ms=4", false},
		{week, "retention.ms=-1", "retention.ms=-1 segment.ms=5", true},
		{"*: retention.bytes<=10", "new", "", false},
		{"*: retention.bytes<=10", "new", "retention.bytes=-7", false},
		{"*: retention.bytes<=10", "retention.bytes=5", "", false},
		{"*: segment.bytes>=2000000", "new", "internal.segment.bytes=100", false},
		{"*: min.insync.replicas>=2", "new", "", true},
		{"*: min.insync.replicas>=2", "", "min.insync.replicas=1", false},
		{"*: preallocate=false", "", "preallocate=TRUE", false},
		{"*: cleanup.policy=delete|delete+compact", "", "cleanup.policy=compact,delete,compact", true},
		{"*: cleanup.policy=delete|delete+compact", "", "cleanup.policy=compact", false},
		{"*: cleanup.policy=delete|delete+compact", "", "cleanup.policy=", false},
		{"*: configs=retention.ms|segment.ms", "flush.ms=1 preallocate=true", "flush.ms=1 segment.ms=5", true},
		{"*: configs=retention.ms|segment.ms", "flush.ms=1", "flush.ms=2", false},
		{"*: configs=none", "new", "retention.ms=1", false},
	} {
		if err := TopicPolicy.Check(c.policy); err != nil {
			t.Fatal(err)
		}
		var before *Map
		if c.before != "new" {
			before = new(parse(c.before))
		}
		err := TopicPolicyIn(Map{"topic.policy": c.policy}).CheckConfigs("acme.a", before, parse(c.after), NewBroker(nil), 3)
		if (err == nil) != c.allowed {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
