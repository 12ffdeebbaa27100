package controller

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file makes a request take effect once, although a Client sends it again after a failover (decision 0081):
//
//  1. The Client gives the request an ID, which all attempts share.
//  2. The controller commits a metadata.Receipt, with that ID and the response, together with the request's records.
//  3. After an attempt with an unknown outcome, the Client catches up with the metadata log. If it then has the receipt,
//     it returns that response. Otherwise it sends the request again.
//  4. The earlier attempt may still be on its way, so the controller also rejects a request that has a receipt.

// newRequestID returns a unique ID. It ends with the applied index, because a node whose generator has a fixed seed repeats its
// random IDs after a restart, and would otherwise find the receipts of its previous run.
func (c *Client) newRequestID() protocol.UUID {
	id := c.newID()
	binary.BigEndian.PutUint32(id[len(id)-4:], uint32(c.store.Applied()))
	return id
}

// submitRequest is submit for a request that one operation serves completely. It commits the response as a receipt.
func submitRequest(ctx context.Context, c *Controller, decide func(*metadata.Image) ([]metadata.Record, protocol.Message),
) (protocol.Message, error) {
	var decided protocol.Message // used only on the controller's goroutine
	ctx = rpc.WithResponse(ctx, func(*metadata.Image) protocol.Message { return decided })
	return submit(ctx, c, func(img *metadata.Image) (records []metadata.Record, _ protocol.Message) {
		records, decided = decide(img)
		return records, decided
	})
}

// errAlreadyApplied rejects an attempt whose request has a receipt. Its code makes the Client catch up with the metadata
// log, where the Client finds that receipt.
var errAlreadyApplied = protocol.Reject(protocol.ErrNotController, "An earlier attempt of this request has been applied.")

// wantsReceipt reports whether the operation completes a request that its sender may repeat.
func (d *operation) wantsReceipt() bool { return d.respond != nil && d.requestID != (protocol.UUID{}) }

// isRepeated reports whether an earlier attempt of the operation's request has been committed, or is among pending, the
// receipts of the entry that is being built.
func (t *activeController) isRepeated(d *operation, pending []metadata.Receipt) bool {
	if !d.wantsReceipt() {
		return false
	}
	isPending := slices.ContainsFunc(pending, func(r metadata.Receipt) bool { return r.RequestID == d.requestID })
	return isPending || t.c.Log.HasReceipt(d.requestID)
}

// maxReceiptResponseBytes bounds the encoded response in a receipt, so that the largest request still fits into a log entry.
const maxReceiptResponseBytes = 1 << 20

// encodeReceiptResponse returns the value of Receipt.Response: the API version as an int16, and then the message,
// compressed with S2. Compression matters for CreateTopics, whose response lists all configs of each topic. The result
// is empty if it would be too large.
func encodeReceiptResponse(m protocol.Message) []byte {
	version := m.Key().MaxVersion()
	e := protocol.GetEncoder()
	defer e.Put()
	m.Encode(e, version)
	compressed := s2.Encode(nil, e.Bytes())
	if len(compressed) > maxReceiptResponseBytes {
		return nil
	}
	return append(binary.BigEndian.AppendUint16(nil, uint16(version)), compressed...)
}

// decodeReceiptResponse reverses encodeReceiptResponse for a response of the given API.
func decodeReceiptResponse(key protocol.Key, b []byte) (protocol.Message, error) {
	if len(b) < 2 {
		return nil, errors.New("it was too large to be stored")
	}
	version := int16(binary.BigEndian.Uint16(b))
	if version > key.MaxVersion() {
		return nil, fmt.Errorf("it has version %d, which this broker cannot read", version)
	}
	encoded, err := s2.Decode(nil, b[2:])
	if err != nil {
		return nil, err
	}
	m := key.NewResponse()
	return m, m.Decode(protocol.NewDecoder(encoded), version)
}
