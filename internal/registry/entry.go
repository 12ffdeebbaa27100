package registry

import (
	"bytes"
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// An entry is a registered schema. The versions that have its ID share it.
type entry struct {
	id   int32
	guid guid
	definition
	// digests caches the identity of a text that may not be canonical, because another registry or release wrote it.
	digests atomic.Pointer[digests]
}

// digests has the hashes of a schema's canonical and normalized text.
type digests struct{ canonical, normalized [sha256.Size]byte }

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
		Subject: v.subject, Version: v.number, ID: v.id, GUID: v.guid.String(), definition: v.definition, Deleted: v.deleted,
	}
}

func (d *definition) equal(other *definition) bool {
	return d.Type == other.Type && d.Text == other.Text && slices.Equal(d.References, other.References) &&
		bytes.Equal(d.Metadata, other.Metadata) && bytes.Equal(d.RuleSet, other.RuleSet)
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
