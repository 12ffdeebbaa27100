package config

import (
	"math"
	"slices"
	"strings"
	"testing"
)

// TestDoublesMatchJava checks that the syntax of Double.parseDouble is accepted, except NaN, which cannot be checked
// against bounds.
func TestDoublesMatchJava(t *testing.T) {
	for in, want := range map[string]float64{
		"0.5": 0.5, "0.5d": 0.5, "0.5D": 0.5, ".5f": 0.5, "5.": 5, "1e-3": 0.001, "0x1p-1": 0.5,
		"0x1.8p0d": 1.5, "+0.5": 0.5, " 0.5 ": 0.5,
		"Infinity": math.Inf(1), "1e400": math.Inf(1), "1e-400": 0,
	} {
		key := Double{&Key{Name: "k", Type: TypeDouble}}
		if err := key.Check(in); err != nil || key.In(Map{"k": in}) != want {
			t.Errorf("%q: %v, %v", in, key.In(Map{"k": in}), err)
		}
	}
	for _, in := range []string{
		"nan", "NaN", "inf", "infinity", "1_0", "0x1", "0x1d", "", "d",
		"0.5dd", "1e", ".",
	} {
		if err := MinCleanableDirtyRatio.Check(in); err == nil {
			t.Errorf("%q was accepted", in)
		}
	}
}

// TestListsAreDeduplicated checks that duplicates are removed when a list is read or described.
func TestListsAreDeduplicated(t *testing.T) {
	overrides := map[string]string{"cleanup.policy": "compact, delete,compact"}
	if err := CheckTopic(overrides, nil); err != nil {
		t.Fatal(err)
	}
	if got := CleanupPolicy.In(Map(overrides)); !slices.Equal(got, []string{"compact", "delete"}) {
		t.Errorf("it is %v", got)
	}
	for _, e := range DescribeTopic(overrides, nil, 1) {
		if e.Name == "cleanup.policy" && *e.Value != "compact,delete" {
			t.Errorf("cleanup.policy = %s, want compact,delete", *e.Value)
		}
	}
	for _, in := range []string{"compact,", ",", "a,,b"} {
		if err := CleanupPolicy.Check(in); err == nil ||
			!strings.Contains(err.Error(), "must not be empty") {
			t.Errorf("%q: %v", in, err)
		}
	}
	if appended := CleanupPolicy.Append(Map(overrides), " "); CleanupPolicy.Check(appended) == nil {
		t.Errorf("appending a blank value was accepted: %q", appended)
	}
}

// TestBrokerKeysPerListener checks that only keystore and truststore keys require a listener prefix.
func TestBrokerKeysPerListener(t *testing.T) {
	rejected := 0
	for k := range Brokers.All() {
		if k.Mode != PerBroker || !strings.HasPrefix(k.Name, "ssl.") &&
			!strings.HasPrefix(k.Name, "sasl.") {
			continue
		}
		if checkDynamicSASL(k.Name) != nil { // see TestSASLKeysAreStatic
			continue
		}
		err := CheckBroker(map[string]string{k.Name: k.Default}, true)
		store := strings.HasPrefix(k.Name, "ssl.key.") ||
			strings.HasPrefix(k.Name, "ssl.keystore.") ||
			strings.HasPrefix(k.Name, "ssl.truststore.")
		if (err != nil) != store {
			t.Errorf("%s: %v", k.Name, err)
		}
		if err != nil {
			rejected++
		}
	}
	if rejected != 11 {
		t.Errorf("%d keys are rejected, want 11", rejected)
	}
}

func TestDurationsSaturate(t *testing.T) {
	l := Map{
		"leader.imbalance.check.interval.seconds": "18446744074",          // wraps around to 0.3 s
		"connections.max.idle.ms":                 "-9223372036854775807", // wraps around to 1 ms
	}
	if d := LeaderImbalanceCheckIntervalSeconds.In(l); d != math.MaxInt64 {
		t.Errorf("got %v, want the longest duration", d)
	}
	if d := ConnectionsMaxIdleMs.In(l); d >= 0 {
		t.Errorf("got %v, want a negative duration", d)
	}
}
