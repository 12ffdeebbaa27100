package registry

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/klauspost/compress/s2"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// An entry is a registered schema. The versions that have its ID share it.
type entry struct {
	id   int32
	guid guid
	// formerGUID also resolves to the entry. It differs from guid only if the record has metadata or a rule set.
	formerGUID guid
	Type       schema.Type
	*attachments
	packed packedText
	// identity is nil until a lookup needs it, because parsing every schema would slow down a load.
	identity atomic.Pointer[schema.Identity]
}

var noAttachments = new(attachments)

func newEntry(id int32, g guid, d *definition) *entry {
	e := &entry{id: id, guid: g, formerGUID: g, Type: d.Type, attachments: noAttachments, packed: pack(d.Text)}
	if len(d.References)+len(d.Metadata)+len(d.RuleSet) > 0 {
		e.attachments = new(d.attachments)
	}
	return e
}

func (e *entry) definition() *definition {
	return &definition{Type: e.Type, attachments: *e.attachments, Text: e.packed.unpack()}
}

func (e *entry) hasGUID(g guid) bool { return g == e.guid || g == e.formerGUID }

// hasSameDefinition ignores the IDs.
func (e *entry) hasSameDefinition(other *entry) bool {
	return e.Type == other.Type && e.packed == other.packed && slices.Equal(e.References, other.References) &&
		bytes.Equal(e.Metadata, other.Metadata) && bytes.Equal(e.RuleSet, other.RuleSet)
}

// packedText is a compressed schema. Texts are most of the registry's memory, and repeat their keywords. Equal texts have
// equal packedTexts.
type packedText string

// packBuffers are pooled because a load packs every schema.
type packBuffers struct{ text, packed []byte }

var packPool = pool.NewPool(nil, func(b *packBuffers) { pool.PoisonBytes(b.packed) })

func pack(text string) packedText {
	b := packPool.Get()
	defer packPool.Put(b)
	b.text = append(b.text[:0], text...)
	b.packed = s2.Encode(b.packed, b.text)
	return packedText(b.packed)
}

func (p packedText) unpack() string {
	text, _ := s2.Decode(nil, []byte(p)) // pack has made it
	return string(text)
}

// A version is immutable, so it may be used outside the shard's goroutine.
type version struct {
	subject string
	number  int32
	deleted bool // soft-deleted
	*entry
}

func (v *version) key() recordKey {
	return recordKey{Type: schemaKey, Subject: v.subject, Version: v.number}
}

func (v *version) value() schemaValue {
	return schemaValue{
		Subject: v.subject, Version: v.number, ID: v.id, GUID: v.guid.String(), definition: *v.definition(), Deleted: v.deleted,
	}
}
