package client

import (
	"context"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BrokerVersion is what a broker reveals about its software. Kafka's protocol has no field for a release number.
type BrokerVersion struct {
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
		version := BrokerVersion{Protocol: protocolRelease(resp)}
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
