package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
)

// mirroredTopic is copied from a standalone node throughout a history. Whatever the aged cluster loses of it, it must copy again.
var mirroredTopic = agedTopic{name: "mirrored", partitions: 2}

const agedMirrorName = "standby"

// agedSource is the source of mirroredTopic.
type agedSource struct {
	*Machine
	stopProducing context.CancelFunc
	producing     sync.WaitGroup
}

// newStandalone returns a stopped machine in the same network, which is a cluster of its own.
func (h *aged) newStandalone(number int) *Machine {
	other := New(h.t, h.seed, 0, nil)
	other.Net = h.Net
	other.configs = config.Map{"admin.listener": "", "log.dirs": "/data"}
	other.Machines = []*Machine{other.NewMachine(number)}
	return other.Machines[0]
}

// startMirror starts the source and its producer, and creates the mirror.
func (h *aged) startMirror() {
	ctx, cancel := context.WithCancel(h.t.Context())
	h.source = &agedSource{Machine: h.newStandalone(agedMachines + 1), stopProducing: cancel}
	other := h.source.c
	h.source.Start()
	other.awaitServing(h.t)
	other.retry("create the source's topic", func(conn *chaos.Client) error {
		return conn.CreateTopic(mirroredTopic.name, mirroredTopic.partitions, config.Map{"internal.segment.bytes": "8000"})
	})
	h.source.producing.Go(func() { h.source.produce(ctx) })
	req := protocol.NewManageMirrorRequest()
	req.Action = protocol.MirrorCreate
	req.Bootstrap = []string{h.source.Addr()}
	h.changeMirror("the mirror is created", req, func(r *protocol.MirrorRecord) bool { return r != nil })
}

// changeMirror repeats a request until the metadata shows its effect.
func (h *aged) changeMirror(what string, req *protocol.ManageMirrorRequest, isDone func(*protocol.MirrorRecord) bool) {
	req.Name = agedMirrorName
	h.mustRun(what, func(_ context.Context, adm client.Client) error {
		change, err := client.ChangeMirror(h.t.Context(), adm, req)
		if isDone(h.latestImage().Mirror(agedMirrorName)) {
			return nil
		}
		return fmt.Errorf("%v, %v", change.Blockers, err)
	})
}

func newNumberedBatch(n int) []byte {
	b := record.NewBuilder(record.None, 0)
	b.Append(time.Now().UnixMilli(), nil, fmt.Appendf(nil, "%200d", n))
	return b.Build()
}

func (s *agedSource) produce(ctx context.Context) {
	for n := 0; wait(ctx, 2*time.Second); n++ {
		if conn, err := s.connect(); err == nil {
			_, _ = conn.Produce(chaos.TP(mirroredTopic.name, int32(n)%mirroredTopic.partitions), newNumberedBatch(n), -1) // its log is the ledger
			conn.Close()
		}
	}
}

// close may be called on nil.
func (s *agedSource) close() {
	if s != nil {
		s.stopProducing()
		s.producing.Wait()
		s.c.Close()
	}
}

func (h *aged) restartSource() {
	h.Note("the mirror's source is killed")
	h.source.Kill()
	time.Sleep(upTo(h.r, 4*time.Second))
	h.source.Start()
}

// promoteMirror checks that the copy can be promoted, and equals the source.
func (h *aged) promoteMirror() {
	h.source.stopProducing()
	h.source.producing.Wait()
	req := protocol.NewManageMirrorRequest()
	req.Action = protocol.MirrorPromote
	h.changeMirror("the mirror is promoted", req, func(r *protocol.MirrorRecord) bool { return r.Promoted })
	source, err := h.source.connect()
	chaos.Must(h.t, err)
	defer source.Close()
	for index := range mirroredTopic.partitions {
		tp := chaos.TP(mirroredTopic.name, index)
		want, err := readBatches(source, tp)
		chaos.Must(h.t, err)
		h.await(fmt.Sprintf("%v equals its source", tp), func() error {
			got, err := h.clients.readPartition(h.r, tp)
			if len(want) == 0 || !bytes.Equal(clearLeaderEpochs(got), clearLeaderEpochs(want)) {
				return errors.Join(err, fmt.Errorf("its %d bytes differ from the source's %d", len(got), len(want)))
			}
			return err
		})
	}
}

func clearLeaderEpochs(batches []byte) []byte {
	for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
		b.SetLeaderEpoch(0)
	}
	return batches
}
