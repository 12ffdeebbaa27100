package protocol_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// test/upgrade reads the records that earlier versions really wrote. These tests cover the cases that its fixtures lack.

var (
	zeroID    = strings.Repeat("00", 16)
	zeroInt64 = strings.Repeat("00", 8)
	// chainV0 is chain 9 with the offsets 2 to 4, and lacks its tagged fields.
	chainV0 = "0000000000000009 0000000000000002 0000000000000005 00000001 00000000000000a1 0000000000000064"
)

func decodeStored(t *testing.T, text string) (protocol.Record, error) {
	t.Helper()
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	d := protocol.NewDecoder(b)
	r, err := protocol.DecodeStoredRecord(d)
	return r, errors.Join(err, d.Finish())
}

// The length of the problem must not make one layout pass for the other.
func TestBothLayoutsOfBackupRecord(t *testing.T) {
	for length := range 300 {
		want := &protocol.BackupRecord{Id: "b", TopicCount: 3, Bytes: 1 << 50, RequestsPerMonth: 7, Problem: strings.Repeat("a", length)}
		problem := protocol.NewEncoder()
		problem.UVarint(uint32(length + 1))
		first := fmt.Sprintf("6d 00 0262 %s %s 01 00000003 0004000000000000 0000000000000007 %x %x 00 00",
			zeroID, strings.Repeat(zeroInt64, 5), problem.Bytes(), want.Problem)
		e := protocol.NewEncoder()
		protocol.EncodeRecord(e, want)
		current := hex.EncodeToString(e.Bytes())

		for _, text := range []string{first, current} {
			r, err := decodeStored(t, text)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			again := protocol.NewEncoder()
			protocol.EncodeRecord(again, r)
			if got := hex.EncodeToString(again.Bytes()); got != current {
				t.Fatalf("%s was decoded as %+v", text, r)
			}
		}
	}
}

func TestRestoreRecordV0KeepsItsSource(t *testing.T) {
	got, err := decodeStored(t, "6f 00"+zeroID+"0275 0262 0000000000000007"+zeroID+"02"+chainV0+"00 01"+zeroInt64+"01 00 03 02 0261")
	want := &protocol.RestoreRecord{
		State: protocol.RestoreLoading, Url: "u", BackupId: "b", Predecessors: []string{"a"}, Checkpoint: 7, AcceptsLoss: true,
		Chains: []protocol.RestoreRecordChain{{
			Number: 9, Start: 2, End: 5, LastEpoch: 1, LastObject: 0xa1, Bytes: 100, StableEnd: protocol.StableEndWithoutIndexes, IsEstimated: true,
		}},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func TestUnreadableRecordsSayWhy(t *testing.T) {
	archiveV0 := "6e 00" + zeroID + "00000000" + chainV0 + "00 00" + zeroInt64
	for text, want := range map[string]error{
		archiveV0 + "00":          nil,
		archiveV0 + "01 01 01 00": protocol.ErrUnsupportedVersion,
		"6e 01":                   protocol.ErrRetiredVersion,
		"6f 01":                   protocol.ErrRetiredVersion,
		"6e 03":                   protocol.ErrUnsupportedVersion,
	} {
		if _, err := decodeStored(t, text); !errors.Is(err, want) {
			t.Errorf("%s: got the error %v, want %v", text, err, want)
		}
	}
	whole := strings.ReplaceAll(archiveV0, " ", "")
	for length := 0; length <= len(whole); length += 2 {
		if r, err := decodeStored(t, whole[:length]); r != nil || err == nil {
			t.Errorf("the first %d bytes were decoded as %+v", length/2, r)
		}
	}
}
