package registry

import (
	"bytes"
	"crypto/fips140"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/klauspost/compress/s2"

	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// An entry is a registered schema. The versions that have its ID share it.
type entry struct {
	id   int32
	guid guid
	Type schema.Type
	*attachments
	packed packedText
	// identity is nil until a lookup needs it, because parsing every schema would slow down a load.
	identity atomic.Pointer[schema.Identity]
}

var noAttachments = new(attachments)

func newEntry(id int32, g guid, d *definition) *entry {
	e := &entry{id: id, guid: g, Type: d.Type, attachments: noAttachments, packed: pack(d.Text)}
	if len(d.References)+len(d.Metadata)+len(d.RuleSet) > 0 {
		e.attachments = new(d.attachments)
	}
	return e
}

func (e *entry) definition() *definition {
	return &definition{Type: e.Type, attachments: *e.attachments, Text: e.packed.unpack()}
}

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

// A guid identifies a schema by its content, in every registry.
type guid [md5.Size]byte

// computeGUID uses MD5 as Confluent's registry does. It protects nothing: equal GUIDs are never taken for equal schemas.
func (d *definition) computeGUID() (g guid) {
	data := []byte(d.Text)
	for _, r := range d.References {
		data = append(data, r.Name...)
		data = append(data, r.Subject...)
		data = binary.BigEndian.AppendUint32(data, uint32(r.Version))
	}
	data = append(data, d.Metadata...)
	data = append(data, d.RuleSet...)
	fips140.WithoutEnforcement(func() { g = md5.Sum(data) })
	return g
}

func (g guid) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

func parseGUID(text string) (g guid, ok bool) {
	raw, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(raw) != len(g) {
		return g, false
	}
	return guid(raw), true
}

// guidIndex maps GUIDs to IDs. Only an import gives a GUID a second ID, so most need no slice. The garbage collector skips
// a map without pointers, and therefore needs less headroom.
type guidIndex struct {
	first  map[guid]int32
	others map[guid][]int32
}

func (x guidIndex) list(g guid) []int32 {
	if id, ok := x.first[g]; ok {
		return append([]int32{id}, x.others[g]...)
	}
	return nil
}

func (x guidIndex) add(g guid, id int32) {
	if ids := x.list(g); !slices.Contains(ids, id) {
		x.set(g, append(ids, id))
	}
}

func (x guidIndex) remove(g guid, id int32) {
	x.set(g, slices.DeleteFunc(x.list(g), func(other int32) bool { return other == id }))
}

func (x guidIndex) set(g guid, ids []int32) {
	delete(x.first, g)
	delete(x.others, g)
	if len(ids) > 0 {
		x.first[g] = ids[0]
	}
	if len(ids) > 1 {
		x.others[g] = ids[1:]
	}
}
