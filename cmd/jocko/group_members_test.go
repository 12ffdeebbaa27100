package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/jockotest"
)

// TestGroupCommandsWithMembers runs the group commands on share and streams groups whose members send only the
// heartbeats that the test needs.
func TestGroupCommandsWithMembers(t *testing.T) {
	b := jockotest.Start(t, jockotest.Config("group.streams.initial.rebalance.delay.ms", "0"),
		jockotest.Config("group.streams.assignment.interval.ms", "0"), jockotest.Config("group.share.assignment.interval.ms", "0"),
		jockotest.Config("share.coordinator.state.topic.num.partitions", "1"))
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	expect := func(command string, patterns ...string) {
		t.Helper()
		var out strings.Builder
		cmd := newGroup()
		cmd.SetArgs(append(strings.Fields(command), "--bootstrap", b.Addr()))
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		_ = cmd.ExecuteContext(t.Context()) // the error is in the output
		for _, p := range patterns {
			if !regexp.MustCompile("(?m)" + strings.ReplaceAll(p, " ", " +")).MatchString(out.String()) {
				t.Errorf("%s: no match for %q in:\n%s", command, p, &out)
			}
		}
	}
	send := func(req kmsg.Request) {
		t.Helper()
		if _, err := cl.SeedBrokers()[0].Request(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	for topic, partitions := range map[string]int32{"wide": 2, "narrow": 1} {
		if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}

	expect("reset-offsets sharers --share --topic narrow --to-earliest --execute", "reset$")
	for _, id := range []string{"a", "b"} {
		send(&kmsg.ShareGroupHeartbeatRequest{GroupID: "sharers", MemberID: id, SubscribedTopicNames: []string{"narrow"}})
	}
	expect("describe sharers", `^b - kgo \S+ share 3 narrow narrow-0$`, "^narrow 0 0 0 0 0s a,b$")

	expect("reset-offsets app --topic wide --to-earliest --execute", "reset$")
	none := []kmsg.TaskIDs{}
	join := &kmsg.StreamsGroupHeartbeatRequest{
		Group: "app", MemberID: "a", ProcessID: new("p"), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		UserEndpoint: &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "h", Port: 80},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{
			SubtopologyID: "0", SourceTopics: []string{"wide", "narrow"},
			StateChangelogTopics: []kmsg.TopicInfo{{Topic: "app-changelog"}},
		}}},
	}
	send(join) // creates the changelog
	send(join)
	expect("list --long", "^app streams Stable streams", "^sharers share Stable share")
	expect("describe app", "^assignor sticky$", `^a - kgo \S+ p h:80 3 0_0,0_1 -$`, "^narrow 0 - 0 - - a\nwide 0 0 0 0 0s a$")
	expect("reset-offsets app --topic wide --to-latest", "is in state Stable")
	send(&kmsg.StreamsGroupHeartbeatRequest{Group: "app", MemberID: "a", MemberEpoch: -1})
	expect("reset-offsets app --all-topics --to-latest --execute", "^app wide 1 0 0 reset$")
	expect("delete-offsets app --topic wide:1", "^wide 1 deleted$")
	expect("lag", "^app wide 0 0 0 0 0s\nsharers narrow 0 0 0 0 0s$")
	expect("delete app", "^app deleted$")
}
