package membership

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// oneAnswer is a plane on which everybody says the same.
type oneAnswer struct {
	rpc.Handlers
	codes []protocol.Error // in turn; 0 after the last
	err   error
	asked []string
}

func (p *oneAnswer) CallAddress(_ context.Context, address string, _ protocol.Message) (
	rpc.Answer, error,
) {
	p.asked = append(p.asked, address)
	resp := &protocol.JoinClusterResponse{}
	if len(p.codes) > 0 {
		resp.ErrorCode, p.codes = int16(p.codes[0]), p.codes[1:]
	}
	return rpc.Answer{Message: resp}, p.err
}

// TestACopiedDiskIsNotedBeforeItLeads: the node at the address that the metadata log knows objects.
func TestACopiedDiskIsNotedBeforeItLeads(t *testing.T) {
	self := protocol.UUID{1}
	for name, c := range map[string]struct {
		known   string // address
		says    oneAnswer
		asked   int
		said    int // lines in the log
		refused bool
	}{
		"in its place":        {known: "here:1"},
		"never a member":      {},
		"moved":               {known: "there:1", asked: 1, says: oneAnswer{err: rpc.ErrUnreachable}},
		"moved, another came": {known: "there:1", asked: 1},
		"copied": {
			known: "there:1", asked: 3, said: 1, says: oneAnswer{codes: []protocol.Error{
				protocol.ErrDuplicateBrokerRegistration, protocol.ErrDuplicateBrokerRegistration,
			}},
		},
		"refused for good": {
			known: "there:1", asked: 1, refused: true,
			says: oneAnswer{codes: []protocol.Error{protocol.ErrInvalidRegistration}},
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
					Self: Member{Directory: self, Address: "here:1"}, Store: store, Plane: &c.says,
					Logger: slog.New(slog.NewTextHandler(&log, nil)),
				}}
				err := m.CheckCopy(t.Context(), 1)
				if errors.Is(err, errRefused) != c.refused || len(c.says.asked) != c.asked ||
					strings.Count(log.String(), "can't join") != c.said {
					t.Errorf("%v, asked %v, said %s", err, c.says.asked, &log)
				}
			})
		})
	}
}
