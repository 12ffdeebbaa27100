package interop

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// TestJavaGroups runs the Kafka 4.4.0 consumer with both group protocols.
func TestJavaGroups(t *testing.T) {
	t.Parallel()
	c := processGroups{javaClient(t, target(t).Addr)}
	const cooperative = "org.apache.kafka.clients.consumer.CooperativeStickyAssignor"
	classic, consumer := settings{"protocol": "classic"}, settings{"protocol": "consumer"}
	for name, memberSettings := range map[string][]settings{
		"classic":     {classic},
		"cooperative": {{"protocol": "classic", "assignor": cooperative}},
		"uniform":     {consumer},
		"range":       {{"protocol": "consumer", "assignor": "range"}},
		// The second member converts the group to a consumer group, and it converts back when that member leaves.
		"converted": {classic, consumer},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testGroup(t, c, memberSettings...)
		})
	}
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run("static/"+protocol, func(t *testing.T) {
			t.Parallel()
			testStaticMembership(t, c, protocol)
		})
		t.Run("pattern/"+protocol, func(t *testing.T) {
			t.Parallel()
			testRegexSubscription(t, c, protocol)
		})
	}
}

func TestJavaTransactions(t *testing.T) {
	t.Parallel()
	testTransactions(t, processTransactions{javaClient(t, target(t).Addr)})
}

// testStaticMembership restarts a static member and checks that it keeps its partitions and that the other member
// sees no rebalance.
func testStaticMembership(t *testing.T, c processGroups, protocol string) {
	t.Helper()
	s := newGroupTest(t, c, newTopic(t, groupPartitions))
	a, b := s.group+"-a", s.group+"-b"
	s.join(a, settings{"protocol": protocol, "instance": "first"})
	s.join(b, settings{"protocol": protocol, "instance": "second"})
	before := s.awaitAssignment(a, b)
	s.write(5)
	s.readAll(a, b)
	s.commit(a, b)
	count := rebalances(t, c, a)
	s.leave(b) // closing a static member does not remove it from the group
	_, now, err := s.describe()
	if err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(now, before, sameStrings) {
		t.Errorf("assignment after a member stopped: got %v, want %v", now, before)
	}
	s.write(5)
	s.join(b, settings{"protocol": protocol, "instance": "second"})
	s.readAll(a, b)
	if now := s.awaitAssignment(a, b); !maps.EqualFunc(now, before, sameStrings) {
		t.Errorf("assignment after a member rejoined: got %v, want %v", now, before)
	}
	if now := rebalances(t, c, a); now != count {
		t.Errorf("rebalance count of the other member: got %s, want %s", now, count)
	}
}

func rebalances(t *testing.T, c processGroups, member string) string {
	t.Helper()
	n, err := c.query("rebalances", "rebalances %s", member)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func sameStrings(a, b []string) bool { return fmt.Sprint(a) == fmt.Sprint(b) }

// testRegexSubscription subscribes with a regular expression that matches two of three topics.
func testRegexSubscription(t *testing.T, c processGroups, protocol string) {
	t.Helper()
	topics := []string{newTopic(t, groupPartitions), newTopic(t, groupPartitions)}
	newTopic(t, groupPartitions)
	s := newGroupTest(t, c, topics...)
	s.configureMembers([]settings{{"protocol": protocol, "pattern": fmt.Sprintf("(%s)",
		strings.Join(topics, "|"))}})
	s.runLifecycle()
}
