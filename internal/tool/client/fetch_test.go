package client

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestFetchMatchesResultsToPositions(t *testing.T) {
	a, b := [16]byte{1}, [16]byte{2}
	positions := []FetchPosition{{"a", a, 1, 10}, {"b", b, 1, 20}, {"a", a, 0, 30}, {"b", b, 0, 40}}
	ofA := []kmsg.FetchResponseTopicPartition{{Partition: 0, ErrorCode: kerr.OffsetOutOfRange.Code}, {Partition: 1, HighWatermark: 11}}
	ofB := []kmsg.FetchResponseTopicPartition{{Partition: 1, HighWatermark: 21}, {Partition: 7}}
	for _, resp := range []*kmsg.FetchResponse{
		{Version: 12, Topics: []kmsg.FetchResponseTopic{{Topic: "b", Partitions: ofB}, {Topic: "a", Partitions: ofA}}},
		{Version: 13, Topics: []kmsg.FetchResponseTopic{{TopicID: b, Partitions: ofB}, {TopicID: a, Partitions: ofA}}},
	} {
		results, err := matchFetchResults(resp, positions)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []error{nil, nil, kerr.OffsetOutOfRange, ErrOmitted} {
			if r := results[i]; !errors.Is(r.Err, want) || want == nil && r.HighWatermark != positions[i].Offset+1 {
				t.Errorf("v%d, %v: got %+v and %v, want the error %v", resp.Version, positions[i], r.FetchResponseTopicPartition, r.Err, want)
			}
		}
		resp.ErrorCode = kerr.FetchSessionIDNotFound.Code
		if _, err := matchFetchResults(resp, positions); !errors.Is(err, kerr.FetchSessionIDNotFound) {
			t.Errorf("v%d: got %v, want the error of the whole response", resp.Version, err)
		}
	}
	if !kerr.IsRetriable(ErrOmitted) {
		t.Error("an omitted partition is not retried")
	}
}

func TestFetchUsesNamesIfATopicHasNoID(t *testing.T) {
	withID, withoutID := FetchPosition{Topic: "a", TopicID: [16]byte{1}}, FetchPosition{Topic: "b"}
	if got := newFetchRequest(FetchOptions{}, []FetchPosition{withID}).MaxVersion(); got < 13 {
		t.Errorf("with topic IDs, the highest version is %d", got)
	}
	if got := newFetchRequest(FetchOptions{}, []FetchPosition{withoutID, withID}).MaxVersion(); got != 12 {
		t.Errorf("without a topic ID, the highest version is %d", got)
	}
}
