package controller

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// declaredResource has a config for each setting that an apply.file has ever declared (decision 0078).
var declaredResource = metadata.Resource{Type: metadata.DeclaredResource}

// declaration is the value of such a config, in JSON. The empty digest stands for a file without the setting.
type declaration struct {
	Digest  string              `json:"digest,omitempty"`  // of the current value
	Brokers []metadata.BrokerID `json:"brokers,omitempty"` // whose files have the current value
	Applied string              `json:"applied,omitempty"` // the last digest that was applied
	Former  []string            `json:"former,omitempty"`  // the digests before it, oldest first
}

// maxFormerDigests bounds declaration.Former. A value that is older counts as new.
const maxFormerDigests = 100

func readDeclaration(img *metadata.Image, key string) (d declaration) {
	_ = json.Unmarshal([]byte(img.Config(declaredResource)[key]), &d) // a new setting has no text
	return d
}

// LastAppliedDigest returns the digest of the value that a broker last applied for the setting with the given key. It is empty
// if no broker has applied the setting, or if it has been removed from their files since.
func LastAppliedDigest(img *metadata.Image, key string) string {
	return readDeclaration(img, key).Applied
}

// declare returns the record that follows from a setting in a broker's file, or nil if nothing changes.
//
// A new value becomes current at once. A former one may come from an outdated file, so it becomes current only when the
// last broker with the current value has gone back to it.
func declare(img *metadata.Image, broker metadata.BrokerID, s protocol.DeclareSettingsRequestSetting) metadata.Record {
	d := readDeclaration(img, s.Key)
	hadCurrent := slices.Contains(d.Brokers, broker)
	isCurrent := s.Digest == d.Digest
	isNew := s.Digest != "" && !slices.Contains(d.Former, s.Digest)
	others := slices.DeleteFunc(d.Brokers, func(id metadata.BrokerID) bool {
		return id == broker || img.Broker(id) == nil || img.IsDedicatedController(id)
	})
	switch {
	case isCurrent && hadCurrent && (d.Applied == d.Digest || !s.Applied):
		return nil
	case isCurrent:
		d.Brokers = append(others, broker)
		if s.Applied {
			d.Applied = d.Digest
		}
	case isNew || hadCurrent && len(others) == 0:
		if d.Digest != "" {
			d.Former = append(d.Former, d.Digest)
		}
		excess := max(len(d.Former)-maxFormerDigests, 0)
		d = declaration{Digest: s.Digest, Brokers: []metadata.BrokerID{broker}, Applied: d.Applied, Former: d.Former[excess:]}
		if s.Digest == "" { // so that it is new if it returns
			d.Applied = ""
		}
	case hadCurrent:
		d.Brokers = others
	default:
		return nil
	}
	text, _ := json.Marshal(d) // no field can fail
	return &protocol.ConfigRecord{ResourceType: declaredResource.Type, Name: s.Key, Value: new(string(text))}
}

func declareSettings(img *metadata.Image, m *protocol.DeclareSettingsRequest) (records []metadata.Record, _ *protocol.DeclareSettingsResponse) {
	for _, s := range m.Settings {
		if r := declare(img, metadata.BrokerID(m.BrokerId), s); r != nil {
			records = append(records, r)
		}
	}
	return records, new(protocol.DeclareSettingsResponse)
}

// DeclareSettings records the digests of all settings in this broker's apply.file, by key, and which of them it has just
// applied. If isComplete is set, other settings count as removed from the file. It returns the keys that the broker should
// apply. It sends no request if the metadata is up to date.
//
// After an error, it can be called again.
func (c *Client) DeclareSettings(ctx context.Context, digests map[string]string, applied map[string]bool, isComplete bool,
) (due map[string]bool, _ error) {
	img := c.store.Image()
	keys := slices.Collect(maps.Keys(digests))
	if isComplete {
		keys = slices.AppendSeq(keys, maps.Keys(img.Config(declaredResource)))
	}
	slices.Sort(keys)
	var changed []protocol.DeclareSettingsRequestSetting
	for _, key := range slices.Compact(keys) {
		s := protocol.DeclareSettingsRequestSetting{Key: key, Digest: digests[key], Applied: applied[key]}
		if declare(img, c.store.Self(), s) != nil {
			changed = append(changed, s)
		}
	}
	const settingsPerRequest = 2000 // within maxRecordBytes, even if all have maxFormerDigests
	for chunk := range slices.Chunk(changed, settingsPerRequest) {
		m := &protocol.DeclareSettingsRequest{BrokerId: int32(c.store.Self()), Settings: chunk}
		if _, err := send[*protocol.DeclareSettingsResponse](ctx, c, m, defaultTimeoutMs); err != nil {
			return nil, err
		}
	}
	img = c.store.Image()
	due = make(map[string]bool)
	for key, digest := range digests {
		if d := readDeclaration(img, key); d.Digest == digest && d.Applied != digest {
			due[key] = true
		}
	}
	return due, nil
}
