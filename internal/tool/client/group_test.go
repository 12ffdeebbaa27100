package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestResetTarget(t *testing.T) {
	known := offsetBounds{current: 40, start: 10, end: 100, byTime: 70, planned: 50}
	fresh := offsetBounds{current: -1, start: 10, end: 100, byTime: -1}
	for _, test := range []struct {
		target ResetTarget
		bounds offsetBounds
		want   int64
		note   string
	}{
		{ResetTarget{Kind: ResetToEarliest}, known, 10, ""},
		{ResetTarget{Kind: ResetToLatest}, known, 100, ""},
		{ResetTarget{Kind: ResetToCurrent}, known, 40, ""},
		{ResetTarget{Kind: ResetToCurrent}, fresh, 100, "no committed offset"},
		{ResetTarget{ResetToOffset, 10}, known, 10, ""},
		{ResetTarget{ResetToOffset, 100}, known, 100, ""},
		{ResetTarget{ResetToOffset, 9}, known, 10, "9 is before the start"},
		{ResetTarget{ResetToOffset, 101}, known, 100, "101 is after the end"},
		{ResetTarget{ResetShiftBy, 5}, known, 45, ""},
		{ResetTarget{ResetShiftBy, -50}, known, 10, "-10 is before the start"},
		{ResetTarget{ResetShiftBy, 61}, known, 100, "101 is after the end"},
		{ResetTarget{ResetToTime, 1}, known, 70, ""},
		{ResetTarget{ResetToTime, 1}, fresh, 100, "no record at or after that time"},
		{ResetTarget{Kind: ResetFromFile}, known, 50, ""},
		{ResetTarget{Kind: ResetFromFile}, fresh, 10, "0 is before the start"},
	} {
		got, note, err := test.target.resolve(test.bounds)
		if got != test.want || err != nil || !strings.HasPrefix(note, test.note) ||
			(note == "") != (test.note == "") {
			t.Errorf("%+v with %+v is %d, %q, %v; want %d, %q", test.target, test.bounds, got, note,
				err, test.want, test.note)
		}
	}
	if got, _, err := (ResetTarget{ResetShiftBy, 1}).resolve(fresh); err == nil {
		t.Errorf("a missing offset was shifted to %d", got)
	}
}

func TestResetPlan(t *testing.T) {
	one := []string{"g"}
	plan, err := ParseResetPlan(strings.NewReader("t,0,5\nt, 1, 6\nother,u,2,7\n"), one)
	if err != nil || plan["g"]["t"][0] != 5 || plan["g"]["t"][1] != 6 ||
		plan["other"]["u"][2] != 7 || len(plan) != 2 {
		t.Errorf("got %v, %v", plan, err)
	}
	if plan, err := ParseResetPlan(strings.NewReader(""), one); err != nil || len(plan) != 0 {
		t.Errorf("got %v, %v", plan, err)
	}
	for in, want := range map[string]string{
		"t,0":                      "line 1: want topic,partition,offset",
		"t,0,1\nt,x,1":             `line 2: "x" is not a partition number`,
		"t,-1,1":                   `"-1" is not a partition number`,
		"t,0,-1":                   `"-1" is not an offset`,
		"t,0,later":                `"later" is not an offset`,
		"t,0,1\ng,t,0,2":           "t-0 is listed twice",
		"t,0,1,2,3":                "not 5 fields",
		"t,0,99999999999999999999": "is not an offset",
		`"t,0,1`:                   "line 1",
	} {
		if plan, err := ParseResetPlan(strings.NewReader(in), one); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v; want an error with %q", in, plan, err, want)
		}
	}
	if _, err := ParseResetPlan(strings.NewReader("t,0,1"), []string{"g", "h"}); err == nil {
		t.Error("three columns were accepted for two groups")
	}

	var out strings.Builder
	resets := []OffsetReset{
		{Group: "a,b", Topic: "t", Partition: 0, Offset: 5},
		{Group: "c", Topic: "t", Partition: 1, Offset: 6},
	}
	if err := WriteResetPlan(&out, resets, false); err != nil ||
		out.String() != "\"a,b\",t,0,5\nc,t,1,6\n" {
		t.Errorf("wrote %q, %v", out.String(), err)
	}
	if plan, err := ParseResetPlan(strings.NewReader(out.String()), nil); err != nil ||
		plan["a,b"]["t"][0] != 5 || plan["c"]["t"][1] != 6 {
		t.Errorf("read back %v, %v", plan, err)
	}
}

func TestGroupConsumes(t *testing.T) {
	for g, want := range map[GroupSummary]bool{
		{Type: "classic", ProtocolType: "consumer"}:  true,
		{Type: "consumer", ProtocolType: "consumer"}: true,
		{Type: "classic"}: true, {ProtocolType: "consumer"}: true,
		{Type: "classic", ProtocolType: "connect"}: false,
		{Type: "share", ProtocolType: "share"}:     true, {Type: "streams", ProtocolType: "streams"}: true,
	} {
		if got := g.Consumes(); got != want {
			t.Errorf("%+v consumes: %v", g, got)
		}
	}
}

// TestGroupOffsets covers committed, uncommitted, deleted and assigned partitions.
func TestGroupOffsets(t *testing.T) {
	committed := kadm.OffsetResponses{}
	for p, at := range []int64{7, 4, -1} {
		committed.Add(kadm.OffsetResponse{
			Offset: kadm.Offset{Topic: "t", Partition: int32(p), At: at},
		})
	}
	committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: "gone", At: 3}})
	ends := kadm.ListedOffsets{"t": {}}
	for p := range int32(4) {
		ends["t"][p] = kadm.ListedOffset{Topic: "t", Partition: p, Offset: 10}
	}
	assigned := []TopicPartitions{{"t", []int32{1, 3}}}
	n := func(p *int64) int64 {
		if p == nil {
			return -1
		}
		return *p
	}
	var got []string
	for _, s := range groupOffsets(committed, []GroupMember{{Member: "m", Assignment: assigned}}) {
		s.addEnd(ends)
		got = append(got, fmt.Sprintf("%s/%d %d %d %d %s", s.Topic, s.Partition, n(s.Current),
			n(s.End), n(s.Lag), s.Member))
	}
	want := []string{
		"gone/0 3 -1 -1 ", "t/0 7 10 3 ", "t/1 4 10 6 m", "t/2 -1 10 -1 ", "t/3 -1 10 -1 m",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q; want %q", got, want)
	}
}
