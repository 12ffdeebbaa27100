package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func TestParseSelection(t *testing.T) {
	got, err := parseSelection([]string{"t", "u:3,1,1", "v-1,v-2", "w-1:all"})
	want := partitionSelection{
		scopes: []client.TopicScope{{Topic: "u", Partitions: []int32{1, 3}}, {Topic: "w-1"}},
		names:  []string{"t", "v-1", "v-2"},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, in := range []string{"", ":1", "t:", "t:x", "t:-1", "t:1,", "t-1,"} {
		if got, err := parseSelection([]string{in}); err == nil {
			t.Errorf("parseSelection(%q) = %+v; want an error", in, got)
		}
	}
}

func TestParseOnePartition(t *testing.T) {
	for _, in := range []string{"logs-1-3", "logs-1:3", "logs-1 3"} {
		if got, err := parseOnePartition(strings.Fields(in)); err != nil || got.Topic != "logs-1" || got.Partition != 3 {
			t.Errorf("%s: got %+v, %v", in, got, err)
		}
	}
	for _, in := range []string{"t", "t:1,2", "t:all", "t-1,t-2", "t-1 t-2", "t x", "t:1 2"} {
		if got, err := parseOnePartition(strings.Fields(in)); err == nil {
			t.Errorf("%s: got %+v", in, got)
		}
	}
}
