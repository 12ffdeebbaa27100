//go:build differential

package interop

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/interop/wire"
)

var indexes = regexp.MustCompile(`\[\d+\]`)

// flatten converts a response to paths and values that can be compared between brokers. It replaces generated IDs
// with the names they stand for, sorts unordered lists, and omits free text.
func (s *side) flatten(req kmsg.Request, resp kmsg.Response) map[string]string {
	n := normalizer{s: s, api: kmsg.NameForKey(resp.Key())}
	if _, ok := req.(*kmsg.CreateTopicsRequest); ok {
		n.newIDs = true
	}
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		fetched.Topics = joinTopics(fetched.Topics)
	}
	tree := n.value(reflect.ValueOf(resp).Elem(), "")
	out := map[string]string{}
	flattenInto(out, "", tree)
	return out
}

// joinTopics gives each topic one entry. Kafka puts unknown partitions last, and names their topic again there.
func joinTopics(topics []kmsg.FetchResponseTopic) (joined []kmsg.FetchResponseTopic) {
	for _, t := range topics {
		i := slices.IndexFunc(joined, func(j kmsg.FetchResponseTopic) bool {
			return j.Topic == t.Topic && j.TopicID == t.TopicID
		})
		if i < 0 {
			joined = append(joined, t)
		} else {
			joined[i].Partitions = append(joined[i].Partitions, t.Partitions...)
		}
	}
	return joined
}

func flattenInto(out map[string]string, path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for k, e := range v {
			flattenInto(out, path+"."+k, e)
		}
	case []any:
		out[path+".len"] = fmt.Sprint(len(v))
		for i, e := range v {
			flattenInto(out, fmt.Sprintf("%s[%d]", path, i), e)
		}
	default:
		out[path] = fmt.Sprint(v)
	}
}

type normalizer struct {
	s      *side
	api    string
	newIDs bool // topic ids in it are new

	aliases *idAliases // the scenario's aliases; nil for a standalone request
}

// ignoredFields lists the fields that are not compared, with the reason.
var ignoredFields = map[string]string{
	"Version":        "set by the request",
	"UnknownTags":    "none are expected",
	"ErrorMessage":   "wording differs between brokers",
	"ThrottleMillis": "no quotas are set",
	"Documentation":  "wording differs between brokers",
	"LeaderEpoch":    "elections differ: a topic's first leader epoch may be any",
}

func (n normalizer) value(v reflect.Value, name string) any {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return "null"
		}
		return n.value(v.Elem(), name)
	case reflect.Struct:
		return n.structure(v)
	case reflect.Slice:
		return n.slice(v, name)
	case reflect.Array:
		return n.id([16]byte(v.Bytes()))
	}
	return n.scalar(v, name)
}

func (n normalizer) structure(v reflect.Value) any {
	out := map[string]any{}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.IsExported() || n.ignores(f.Name) {
			continue
		}
		out[f.Name] = n.value(v.Field(i), f.Name)
	}
	return out
}

// ignores reports whether a field is excluded from comparison. In scenarios, LeaderEpoch is compared because it is a
// committed value rather than the result of an election.
func (n normalizer) ignores(name string) bool {
	_, ignored := ignoredFields[name]
	return ignored && (n.aliases == nil || name != "LeaderEpoch")
}

func (n normalizer) slice(v reflect.Value, name string) any {
	if v.IsNil() {
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return "null bytes"
		}
		return []any{}
	}
	if v.Type().Elem().Kind() == reflect.Uint8 {
		return n.bytes(v.Bytes(), name)
	}
	out := make([]any, v.Len())
	keys := make(map[int]string, v.Len())
	order := make([]int, v.Len())
	for i := range out {
		out[i] = n.value(v.Index(i), name)
		text, err := json.Marshal(out[i])
		if err != nil {
			panic(err) // the tree holds only maps, slices and strings
		}
		keys[i], order[i] = string(text), i
		// Sort groups by their names first, so that an accepted difference in one group's error code does not move the others.
		if fields, ok := out[i].(map[string]any); ok && fields["Group"] != nil {
			keys[i] = fmt.Sprint(fields["Group"], " ", keys[i])
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return strings.Compare(keys[a], keys[b]) })
	sorted := make([]any, len(out))
	for i, j := range order {
		sorted[i] = out[j]
	}
	return byName(sorted)
}

// byName converts a list of uniquely named elements to a map, so that an extra or missing element does not shift the
// others.
func byName(list []any) any {
	out := map[string]any{}
	for _, e := range list {
		m, ok := e.(map[string]any)
		if !ok {
			return list
		}
		var parts []string
		for _, key := range []string{
			"Name", "Topic", "ResourceType", "ResourceName", "Partition",
			"ApiKey", "NodeID", "Dir", "Type",
		} {
			if v, ok := m[key]; ok {
				parts = append(parts, fmt.Sprint(v))
			}
		}
		name := strings.Join(parts, "/")
		if _, twice := out[name]; twice || len(parts) == 0 {
			return list
		}
		out[name] = e
	}
	if len(out) == 0 {
		return list
	}
	return out
}

func (n normalizer) id(id [16]byte) any {
	switch name, known := n.s.names[id]; {
	case id == [16]byte{}:
		return "no id"
	case known:
		return "id of " + name
	case n.newIDs:
		return "a new id"
	}
	return fmt.Sprintf("id %x", id)
}

func (n normalizer) bytes(p []byte, name string) any {
	if name != "RecordBatches" && name != "Records" {
		if n.aliases != nil && name == "MemberAssignment" {
			p = sortedAssignment(p)
		}
		if n.aliases != nil && len(p) > 64 {
			return fmt.Sprintf("%d bytes, checksum %08x", len(p), crc32.ChecksumIEEE(p))
		}
		return fmt.Sprintf("%x", p)
	}
	var out []any
	for {
		b, rest, err := wire.Next(p)
		if err != nil {
			return append(out, "bad: "+err.Error())
		}
		if b == nil {
			return map[string]any{"Batches": out, "EndsInPart": len(p) > 0}
		}
		facts := describeStoredBatch(b)
		if n.aliases != nil {
			facts = n.aliases.describeBatch(b)
		}
		out = append(out, fmt.Sprintf("%d %s", b.FirstOffset, facts))
		p = rest
	}
}

// scalar normalizes values that each broker chooses independently.
func (n normalizer) scalar(v reflect.Value, name string) any {
	if n.aliases != nil {
		if out, ok := n.aliasScalar(v, name); ok {
			return out
		}
	}
	switch {
	case name == "Host" && v.Kind() == reflect.String && v.String() != "":
		return "host"
	case name == "Port" && v.CanInt() && v.Int() > 0:
		return "port"
	case name == "ClusterID":
		return "cluster id"
	case (name == "Dir" || name == "LogDir") && v.Kind() == reflect.String:
		return strings.Replace(v.String(), n.s.broker.DataDir, "the log dir", 1)
	case name == "TotalBytes" || name == "UsableBytes":
		return v.Int() > 0
	case name == "SessionID" && v.Int() > 0:
		return "session"
	case name == "ProducerID" && v.Kind() == reflect.Int64 && v.Int() >= 0 &&
		n.api == "InitProducerID":
		return "producer id"
	case name == "SubscriptionID":
		return "subscription"
	case name == "Timestamp" && (v.Int() > batchTime+2000 && v.Int() < batchTime+3600_000):
		return "append time"
	case name == "LogAppendTime" && v.Int() > 0, name == "LastTimestamp" && v.Int() > 0:
		return "time"
	}
	if n.api == "DescribeQuorum" && v.CanInt() && v.Int() > 0 && name != "ErrorCode" {
		return "positive"
	}
	if name == "FinalizedFeaturesEpoch" {
		return v.Int() >= 0
	}
	return v.Interface()
}

// mismatch is one difference between two responses.
type mismatch struct {
	api          string
	version      int16
	corrupted    bool
	path         string
	theirs, ours string
}

// acceptedReason returns the reason why a difference is accepted, or "" if it is not.
func acceptedReason(table []acceptedDifference, c mismatch) string {
	for _, a := range table {
		if a.api != "" && a.api != c.api {
			continue
		}
		if matchesPattern(a.path, c.path) && matchesPattern(a.theirs, c.theirs) && matchesPattern(a.ours, c.ours) {
			return a.reason
		}
	}
	return ""
}

func matchesPattern(pattern, s string) bool {
	return pattern == "" || regexp.MustCompile("^(?:"+pattern+")$").MatchString(s)
}
