package upload

import (
	"bytes"
	"encoding/json"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A cut reads the partitions in an order that depends on what they hold. This file finds that out.

// findContent returns what a partition holds. It reads the log only until it has seen one record.
func (u *Uploader) findContent(p *upload) int8 {
	log := p.writer.replica.Log()
	if log == nil || !log.Config().Compact {
		return protocol.ContentOrdinary
	}
	u.mu.Lock()
	content := p.content
	u.mu.Unlock()
	if content == protocol.ContentCompacted || content == protocol.ContentSourcePositions {
		return content
	}

	content = classifyFirstRecord(log)
	u.mu.Lock()
	defer u.mu.Unlock()
	p.content = content
	return content
}

// classifyFirstRecord returns the content of a compacted log. Kafka Connect requires that its topic of source positions is compacted, but
// the operator chooses the name, so only the keys identify that topic.
func classifyFirstRecord(log *commitlog.Log) int8 {
	const searchedBytes = 16 << 10
	// If the read fails, the content stays unknown, and the upload reports the error.
	batches, _, _ := log.ReadBytes(nil, log.Start(), searchedBytes, log.HighWatermark(), atLeastOneBatch)
	for b, rest, err := record.Next(batches); err == nil; b, rest, err = record.Next(rest) {
		if b.IsControl() || b.Count() == 0 {
			continue
		}
		r := record.Read(b, record.NoLimits)
		defer r.Close()
		if r.Next() && isSourcePositionKey(r.Record().Key) {
			return protocol.ContentSourcePositions
		}
		return protocol.ContentCompacted
	}
	return protocol.ContentUnknown
}

// isSourcePositionKey reports whether a key has the form in which Kafka Connect stores a position: a JSON array with the connector's name
// and the source's partition, such as ["orders",{"table":"orders"}].
func isSourcePositionKey(key []byte) bool {
	var parts []json.RawMessage
	return json.Unmarshal(key, &parts) == nil && len(parts) == 2 && bytes.HasPrefix(parts[0], []byte(`"`))
}
