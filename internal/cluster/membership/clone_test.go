package membership

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// scriptedTransport returns scripted responses regardless of the address.
type scriptedTransport struct {
	rpc.Handlers
	codes []protocol.Error // in order; 0 after the last
	err   error
	calls []string
}

func (p *scriptedTransport) CallAddress(_ context.Context, address string, _ protocol.Message) (
	rpc.Response, error,
) {
	p.calls = append(p.calls, address)
	resp := &protocol.JoinClusterResponse{}
	if len(p.codes) > 0 {
		resp.ErrorCode, p.codes = int16(p.codes[0]), p.codes[1:]
	}
	return rpc.Response{Message: resp}, p.err
}

// TestClonedDiskIsDetectedBeforeRaftStarts contacts the address that the metadata log has for this node.
func TestClonedDiskIsDetectedBeforeRaftStarts(t *testing.T) {
	self := protocol.UUID{1}
	for name, c := range map[string]struct {
		known     string // address
		transport scriptedTransport
		calls     int
		logLines  int // lines in the log
		rejected  bool
	}{
		"same address":              {known: "here:1"},
		"never a member":            {},
		"moved":                     {known: "there:1", calls: 1, transport: scriptedTransport{err: rpc.ErrUnreachable}},
		"moved, old address reused": {known: "there:1", calls: 1},
		"copied": {
			known: "there:1", calls: 3, logLines: 1, transport: scriptedTransport{codes: []protocol.Error{
				protocol.ErrDuplicateBrokerRegistration, protocol.ErrDuplicateBrokerRegistration,
			}},
		},
		"rejected permanently": {
			known: "there:1", calls: 1, rejected: true,
			transport: scriptedTransport{codes: []protocol.Error{protocol.ErrInvalidRegistration}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				store := metadata.NewStore()
				if c.known != "" {
					img, _, err := store.Image().Apply([]metadata.Record{&protocol.NodeRecord{
						NodeId: 1, DirectoryId: self, Address: c.known,
					}})
					if err != nil {
						t.Fatal(err)
					}
					store.Load(img, 1)
				}
				m := &Membership{Options: Options{
					Self: Member{Directory: self, Address: "here:1"}, Store: store, Transport: &c.transport,
					Generation: firstGeneration{}, Quorum: noQuorum{}, Logger: slog.New(slog.NewTextHandler(&log, nil)),
				}}
				err := m.CheckNotCloned(t.Context(), 1)
				if errors.Is(err, errRejected) != c.rejected || len(c.transport.calls) != c.calls ||
					strings.Count(log.String(), "cluster join rejected") != c.logLines {
					t.Errorf("error %v, called %v, logged %s", err, c.transport.calls, &log)
				}
			})
		})
	}
}

// noQuorum is the quorum of a node whose metadata log has not started.
type noQuorum struct{ Quorum }

func (noQuorum) Status() metadata.Quorum { return metadata.Quorum{} }
