package client

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// BrokerVersion is what a broker reveals about its software.
type BrokerVersion struct {
	Release  string `json:"release"`  // see BrokerListing.Release
	Protocol string `json:"protocol"` // the Kafka release that matches its API versions
	// JockoLevel is the highest level of the feature jocko.version that it supports, or nil for Apache Kafka.
	JockoLevel *int16 `json:"jocko_level"`
}

// DescribeBrokerVersion returns the version of one broker. It returns nil and an *Incomplete if the broker is
// unavailable.
func DescribeBrokerVersion(ctx context.Context, adm Client, broker Broker) (*BrokerVersion, error) {
	found, err := QueryBrokers(ctx, adm, "API versions", []Broker{broker}, func(ctx context.Context, b Broker) ([]BrokerVersion, error) {
		resp, err := newAPIVersionsRequest().RequestWith(ctx, adm.ToBroker(b))
		if err != nil {
			return nil, err
		}
		version := BrokerVersion{Release: describeRelease(ctx, adm, b), Protocol: protocolRelease(resp)}
		for _, f := range resp.SupportedFeatures {
			if f.Name == jockoVersionFeature {
				version.JockoLevel = &f.MaxVersion
			}
		}
		return []BrokerVersion{version}, CodeError(resp.ErrorCode, nil)
	})
	if err != nil {
		return nil, err
	}
	return &found[0], nil
}

// describeReleases returns the result of describeRelease for each unfenced broker.
func describeReleases(ctx context.Context, adm Client, brokers []Broker) map[int32]string {
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool { return b.Fenced })
	found, _ := QueryBrokers(ctx, adm, "releases", brokers, func(ctx context.Context, b Broker) ([]string, error) {
		return []string{describeRelease(ctx, adm, b)}, nil
	})
	releases := make(map[int32]string)
	for i, release := range found {
		releases[brokers[i].ID] = release
	}
	return releases
}

// describeRelease returns a broker's version of Jocko, or "" if it does not tell.
func describeRelease(ctx context.Context, adm Client, b Broker) string {
	req := protocol.NewDescribeClusterRequest()
	req.IncludeRelease = true
	var resp protocol.DescribeClusterResponse
	if err := sendExtended(ctx, adm.ToBroker(b), req, &resp); err != nil {
		return ""
	}
	return resp.Release
}

// DescribeConfigsOfBroker returns the configs of one broker, sorted by key. It returns an *Incomplete if the broker is
// unavailable, and fails if it rejects the request.
func DescribeConfigsOfBroker(ctx context.Context, adm Client, broker Broker) ([]ConfigEntry, error) {
	return QueryBrokers(ctx, adm, "configs", []Broker{broker}, func(ctx context.Context, b Broker) ([]ConfigEntry, error) {
		resource := ConfigResource{kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(b.ID))}
		found, err := describeConfigsAt(ctx, adm.ToBroker(b), []ConfigResource{resource}, nil, false)
		if err != nil {
			return nil, err
		}
		return found[0].Configs, nil
	})
}
