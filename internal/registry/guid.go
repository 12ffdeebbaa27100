package registry

import (
	"crypto/fips140"
	"crypto/md5"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/tidwall/gjson"
)

// A guid identifies a schema by its content, in every registry.
type guid [md5.Size]byte

// computeGUID returns the GUID that Confluent's registry gives the definition.
func (d *definition) computeGUID() guid {
	var data []byte
	if metadata := gjson.ParseBytes(d.Metadata); metadata.IsObject() {
		data = appendMembers(append(data, 1), metadata, "tags", "properties", "sensitive")
	}
	if ruleSet := gjson.ParseBytes(d.RuleSet); ruleSet.IsObject() {
		data = append(data, 1)
		for _, phase := range []string{"migrationRules", "domainRules", "encodingRules"} {
			for _, rule := range ruleSet.Get(phase).Array() {
				data = appendMembers(data, rule,
					"name", "doc", "kind", "mode", "type", "tags", "params", "expr", "onSuccess", "onFailure", "disabled")
			}
		}
		data = appendMembers(data, ruleSet, "enableAt")
	}
	return d.hashWith(data)
}

// computeFormerGUID returns the GUID that earlier builds gave the definition, and that records may have in their headers.
func (d *definition) computeFormerGUID() guid {
	return d.hashWith(slices.Concat(omitEmpty(d.Metadata), omitEmpty(d.RuleSet)))
}

// hashWith uses MD5 as Confluent's registry does. It protects nothing: equal GUIDs are never taken for equal schemas.
func (d *definition) hashWith(suffix []byte) (g guid) {
	data := []byte(d.Text)
	for _, r := range d.References {
		data = append(data, r.Name...)
		data = append(data, r.Subject...)
		data = binary.BigEndian.AppendUint32(data, uint32(r.Version))
	}
	data = append(data, suffix...)
	fips140.WithoutEnforcement(func() { g = md5.Sum(data) })
	return g
}

func appendMembers(data []byte, object gjson.Result, names ...string) []byte {
	for _, name := range names {
		data = appendFlattened(data, object.Get(name))
	}
	return data
}

// appendFlattened appends the strings in a value without separators. An object is a sorted map, and an array a sorted set.
func appendFlattened(data []byte, value gjson.Result) []byte {
	if value.Type == gjson.True {
		return append(data, 1)
	}
	if value.Type != gjson.JSON {
		return append(data, value.Str...)
	}
	members := make(map[string]gjson.Result)
	for name, member := range value.ForEach {
		if value.IsArray() {
			name, member = member, gjson.Result{}
		}
		members[name.Str] = member
	}
	for _, name := range slices.SortedFunc(maps.Keys(members), compareUTF16) {
		data = appendFlattened(append(data, name...), members[name])
	}
	return data
}

// compareUTF16 orders strings as Java does.
func compareUTF16(a, b string) int {
	// A long string takes part in many comparisons, so only the part that can decide one is converted.
	n := min(len(a), len(b)) + utf8.UTFMax
	a, b = a[:min(n, len(a))], b[:min(n, len(b))]
	return slices.Compare(utf16.Encode([]rune(a)), utf16.Encode([]rune(b)))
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

// guidIndex maps GUIDs to IDs. Few GUIDs have a second ID, as after an import, so most need no slice. The garbage collector skips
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
