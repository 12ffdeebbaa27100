package client

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Versions compares the APIs of one broker with those of Kafka at KafkaRelease.
type Versions struct {
	Broker   *int32       `json:"broker"` // null if any broker was queried
	Kafka    string       `json:"kafka"`  // release used for the comparison
	APIs     []APIVersion `json:"apis"`
	Features []Feature    `json:"features"`
}

// APIVersion holds the version ranges of one API. A nil range means unsupported.
type APIVersion struct {
	Key    int16         `json:"key"`
	Name   string        `json:"name"`
	Broker *VersionRange `json:"broker"`
	Kafka  *VersionRange `json:"kafka"`
}

// VersionRange is the lowest and the highest version of an API.
type VersionRange struct {
	Min int16 `json:"min"`
	Max int16 `json:"max"`
}

// String returns "min-max", a single number if both are equal, or "-" for nil.
func (r *VersionRange) String() string {
	switch {
	case r == nil:
		return "-"
	case r.Min == r.Max:
		return strconv.Itoa(int(r.Min))
	}
	return strconv.Itoa(int(r.Min)) + "-" + strconv.Itoa(int(r.Max))
}

// Feature is a cluster feature and the range of levels that the broker supports.
type Feature struct {
	Name  string `json:"name"`
	Min   int16  `json:"min"`
	Max   int16  `json:"max"`
	Level *int16 `json:"level"` // finalized level; null if none
}

// DescribeVersions returns the APIs and features of a broker, or of any broker if the ID is negative. It fails if the
// broker is not live or the request fails.
func DescribeVersions(ctx context.Context, adm Client, broker int32) (*Versions, error) {
	v := &Versions{Kafka: KafkaRelease}
	var from kmsg.Requestor = adm.Wire
	if broker >= 0 {
		if err := checkBroker(ctx, adm, broker); err != nil {
			return nil, err
		}
		from, v.Broker = adm.Wire.Broker(int(broker)), &broker
	}
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = softwareName, KafkaRelease
	resp, err := req.RequestWith(ctx, from)
	if err == nil {
		err = CodeError(resp.ErrorCode, nil)
	}
	if err != nil {
		return nil, err
	}
	v.APIs, v.Features = compareAPIs(resp), features(resp)
	return v, nil
}

// DescribePrincipal returns the principal that a broker has authenticated for the client, as Type:name. It returns "" for
// Apache Kafka. It fails if the request does.
func DescribePrincipal(ctx context.Context, adm Client) (string, error) {
	req := &protocol.ApiVersionsRequest{
		ClientSoftwareName: softwareName, ClientSoftwareVersion: KafkaRelease, NodeId: -1, IncludePrincipal: true,
	}
	var resp protocol.ApiVersionsResponse
	if err := sendExtended(ctx, adm.Wire, req, &resp); err != nil {
		return "", err
	}
	return resp.Principal, CodeError(resp.ErrorCode, nil)
}

// compareAPIs lists the APIs that either the broker or Kafka supports, sorted by key.
func compareAPIs(resp *kmsg.ApiVersionsResponse) []APIVersion {
	found := map[int16]*APIVersion{}
	at := func(key int16) *APIVersion {
		if found[key] == nil {
			found[key] = &APIVersion{Key: key, Name: apiName(key)}
		}
		return found[key]
	}
	for _, k := range resp.ApiKeys {
		if protocol.Key(k.ApiKey) != protocol.Admin { // Kafka's clients do not see it.
			at(k.ApiKey).Broker = &VersionRange{k.MinVersion, k.MaxVersion}
		}
	}
	for _, k := range protocol.Keys() {
		if k.IsInternal() {
			continue
		}
		r := &VersionRange{k.MinVersion(), k.MaxVersion()}
		if k == protocol.Produce {
			r.Min = 0 // Advertised but not served, for librdkafka (KAFKA-18659).
		}
		at(int16(k)).Kafka = r
	}
	list := make([]APIVersion, 0, len(found))
	for _, a := range found {
		list = append(list, *a)
	}
	slices.SortFunc(list, func(a, b APIVersion) int { return int(a.Key) - int(b.Key) })
	return list
}

// apiName returns Kafka's name for an API key, falling back to kmsg for unknown keys.
func apiName(key int16) string {
	if k := protocol.Key(key); k.Valid() {
		return k.String()
	}
	return kmsg.NameForKey(key)
}

func features(resp *kmsg.ApiVersionsResponse) []Feature {
	list := []Feature{}
	for _, s := range resp.SupportedFeatures {
		f := Feature{Name: s.Name, Min: s.MinVersion, Max: s.MaxVersion}
		for _, l := range resp.FinalizedFeatures {
			if l.Name == s.Name {
				f.Level = new(l.MaxVersionLevel)
			}
		}
		list = append(list, f)
	}
	slices.SortFunc(list, func(a, b Feature) int { return strings.Compare(a.Name, b.Name) })
	return list
}
