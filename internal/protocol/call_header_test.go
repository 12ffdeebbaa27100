package protocol_test

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A CallHeader round-trips, and also decodes as Kafka's request header.
func TestCallHeader(t *testing.T) {
	for _, want := range []protocol.CallHeader{
		{Key: protocol.Fetch, Version: 18, CorrelationID: 7, From: "3", To: 2, TimeoutMs: 500, Cluster: "ours"},
		{Key: protocol.Heartbeat, To: -1},
		{Key: 999, Version: 1, To: -1},
	} {
		e := protocol.NewEncoder()
		want.Encode(e)
		e.Int32(77)
		d := protocol.NewDecoder(e.Bytes())
		var got protocol.CallHeader
		if err := got.Decode(d); err != nil || got != want || d.Int32() != 77 {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
		if want.Key != protocol.Fetch {
			continue
		}
		var kafka protocol.RequestHeader
		d = protocol.NewDecoder(e.Bytes())
		if err := kafka.Decode(d); err != nil || *kafka.ClientID != want.From || d.Int32() != 77 {
			t.Errorf("decoding as a Kafka request header: unexpected result %+v, %v", kafka, err)
		}
	}
}

func TestCallResponseHeader(t *testing.T) {
	for _, want := range []protocol.CallResponseHeader{
		{CorrelationID: 7, Applied: 1 << 40},
		{CorrelationID: -1, ErrorCode: protocol.ErrNotController, ErrorText: "try node 2"},
		{ErrorCode: protocol.ErrUnknownServerError},
		{ErrorCode: protocol.ErrNetworkException, WrongNode: true},
	} {
		e := protocol.NewEncoder()
		want.Encode(e)
		e.Int32(77)
		d := protocol.NewDecoder(e.Bytes())
		var got protocol.CallResponseHeader
		if err := got.Decode(d); err != nil || got != want || d.Int32() != 77 {
			t.Errorf("%+v, %v; want %+v", got, err, want)
		}
		d = protocol.NewDecoder(e.Bytes())
		id, err := protocol.DecodeResponseHeader(d, protocol.Fetch, 18)
		if err != nil || id != want.CorrelationID || d.Int32() != 77 {
			t.Errorf("decoding as a Kafka response header: unexpected correlation ID %d or error %v", id, err)
		}
	}
}

// A truncated header returns an error and does not panic.
func TestTruncatedCallHeader(t *testing.T) {
	e := protocol.NewEncoder()
	(&protocol.CallHeader{Key: protocol.Fetch, From: "3", To: 2}).Encode(e)
	for n := range len(e.Bytes()) {
		if new(protocol.CallHeader).Decode(protocol.NewDecoder(e.Bytes()[:n])) == nil {
			t.Errorf("header truncated to %d bytes was accepted", n)
		}
	}
	e.Reset()
	(&protocol.CallResponseHeader{ErrorCode: 1, ErrorText: "x"}).Encode(e)
	for n := range len(e.Bytes()) {
		if new(protocol.CallResponseHeader).Decode(protocol.NewDecoder(e.Bytes()[:n])) == nil {
			t.Errorf("header truncated to %d bytes was accepted", n)
		}
	}
}
