package client

import (
	"bytes"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// recordingBroker records the bytes of a request, and returns a fixed response in the request's version.
type recordingBroker struct {
	response protocol.Message
	received []byte
	toAdmin  bool // kgo would have sent the request to the controller
}

func (b *recordingBroker) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	b.received = req.AppendTo(nil)
	_, b.toAdmin = req.(kmsg.AdminRequest)
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(encodeLatest(b.response))
}

func encodeLatest(m protocol.Message) []byte {
	e := protocol.NewEncoder()
	m.Encode(e, m.Key().MaxVersion())
	return e.Bytes()
}

// The conversion to and from kmsg must keep every tagged field, and the difference between null and empty.
func TestSendExtendedPreservesMessages(t *testing.T) {
	for _, c := range []struct {
		req, resp    protocol.Message
		toController bool
	}{
		{
			req: &protocol.DescribeLogDirsRequest{IncludeDiskStatus: true, IncludeRepairStatus: true},
			resp: &protocol.DescribeLogDirsResponse{
				HasRepairStatus: true,
				Results: []protocol.DescribeLogDirsResponseDescribeLogDirsResult{
					{Disk: 1, CapacityBytes: 2, ReserveBytes: 3, CeilingPercent: 4, DiskStatus: []byte("{}")},
				},
			},
		},
		{
			req:  &protocol.DescribeLogDirsRequest{Topics: []protocol.DescribeLogDirsRequestDescribableLogDirTopic{}},
			resp: &protocol.DescribeLogDirsResponse{},
		},
		{
			req:          &protocol.AlterPartitionReassignmentsRequest{TimeoutMs: 5, Operation: []byte("{}")},
			resp:         &protocol.AlterPartitionReassignmentsResponse{ErrorMessage: new(""), Status: []byte("{}")},
			toController: true,
		},
		{
			req:          &protocol.ListPartitionReassignmentsRequest{Operation: []byte("{}"), RequireAllTopics: true},
			resp:         &protocol.ListPartitionReassignmentsResponse{Status: []byte("{}")},
			toController: true,
		},
	} {
		key := c.req.Key()
		broker := &recordingBroker{response: c.resp}
		got := key.NewResponse()
		if err := sendExtended(t.Context(), broker, c.req, got); err != nil {
			t.Fatalf("%v: %v", key, err)
		}
		if want := encodeLatest(c.req); !bytes.Equal(broker.received, want) {
			t.Errorf("%v: sent %x, want %x", key, broker.received, want)
		}
		if !bytes.Equal(encodeLatest(got), encodeLatest(c.resp)) {
			t.Errorf("%v: received %+v, want %+v", key, got, c.resp)
		}
		if broker.toAdmin != c.toController {
			t.Errorf("%v: routed to the controller: %v, want %v", key, broker.toAdmin, c.toController)
		}
	}
}

// A tag that is read or written by number can drift from the schema. Tests may do so, to check the bytes on the wire.
func TestTaggedFieldsUseTheGeneratedCodec(t *testing.T) {
	const root = "../../.."
	rawTags := regexp.MustCompile(`\.UnknownTags\b|\bkmsg\.Tags\b`)
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (entry.Name() == "node_modules" || entry.Name()[0] == '.'):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(path)
		if use := rawTags.Find(source); use != nil {
			t.Errorf("%s uses %s: declare the field in internal/protocol/schema and call sendExtended", path, use)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
