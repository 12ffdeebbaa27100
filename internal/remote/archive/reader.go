package archive

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A Reader downloads objects. The zero value is ready for use, and it keeps a buffer from one call to the next.
type Reader struct{ block []byte }

// A request opens an object in the background. body and err are valid once done is closed.
type request struct {
	done chan struct{}
	body io.ReadCloser
	err  error
}

const (
	// A quiet partition has many small objects, and requesting one after the other would add up the bucket's latency. A Reader
	// therefore keeps up to maxAhead requests open, until the requested objects have aheadBytes together.
	maxAhead   = 8
	aheadBytes = 4 << 20
)

// Read downloads the objects in order, verifies each block, and passes the block's batches to visit. visit may modify the
// batches, but must not retain them. Read stops at the first error, which is a *CorruptError or comes from the store or from
// visit.
func (r *Reader) Read(ctx context.Context, store bucket.Store, objects []Object, visit func(batches []byte) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var ahead []*request
	defer func() {
		cancel()
		for _, rq := range ahead {
			rq.close()
		}
	}()

	var requestedBytes int64
	for i, o := range objects {
		for len(ahead) < min(maxAhead, len(objects)-i) && requestedBytes < aheadBytes {
			next := objects[i+len(ahead)]
			ahead = append(ahead, startRequest(ctx, store, next))
			requestedBytes += next.Size
		}
		if err := r.readObject(ctx, o, ahead[0], visit); err != nil {
			return err
		}
		ahead[0].close()
		ahead = ahead[1:]
		requestedBytes -= o.Size
	}
	return nil
}

func startRequest(ctx context.Context, store bucket.Store, o Object) *request {
	rq := &request{done: make(chan struct{})}
	go func() {
		defer close(rq.done)
		rq.body, rq.err = store.Get(ctx, o.Key())
	}()
	return rq
}

func (rq *request) close() {
	<-rq.done
	if rq.err == nil {
		rq.body.Close()
	}
}

func (r *Reader) readObject(ctx context.Context, o Object, rq *request, visit func([]byte) error) error {
	<-rq.done
	if errors.Is(rq.err, bucket.ErrNotFound) {
		return o.corruptf(reasonMissing)
	}
	if rq.err != nil {
		return rq.err
	}

	var position int64
	// extend reads n more bytes of the current block. The listed size distinguishes a truncated object from a broken connection.
	extend := func(n int64) error {
		at := len(r.block)
		if position+int64(at)+n > o.Size {
			return o.corruptf("is corrupt: the block at byte %d is truncated", position)
		}
		r.block = slices.Grow(r.block, int(n))[:at+int(n)]
		_, err := io.ReadFull(rq.body, r.block[at:])
		return err
	}
	for offset := o.First; offset < o.End; offset = int64(binary.BigEndian.Uint64(r.block[nextAt:])) {
		if err := ctx.Err(); err != nil {
			return err
		}
		r.block = r.block[:0]
		if err := extend(BlockHeaderSize); err != nil {
			return err
		}
		if err := extend(int64(binary.BigEndian.Uint32(r.block[sizeAt:]))); err != nil {
			return err
		}
		if err := o.checkBlock(r.block[:BlockHeaderSize], r.block[BlockHeaderSize:], offset, position); err != nil {
			return err
		}
		if err := visit(r.block[BlockHeaderSize:]); err != nil {
			return err
		}
		position += int64(len(r.block))
	}
	// Only the index remains, which is small. Closing the body before its end would close the connection too.
	_, _ = io.Copy(io.Discard, rq.body) // After an error, the next request opens another connection.
	return nil
}
