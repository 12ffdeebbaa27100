package restart

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// features records the cluster's finalized features.
func (o *observer) features() error {
	rq := kmsg.NewPtrApiVersionsRequest()
	rq.Version, rq.ClientSoftwareName, rq.ClientSoftwareVersion = 3, "sim", "1"
	rs, err := callWithRetry[*kmsg.ApiVersionsResponse](o.s, rq)
	if err != nil {
		return err
	}
	for _, f := range rs.FinalizedFeatures {
		o.d.extra["feature "+f.Name] = fmt.Sprint(f.MinVersionLevel, f.MaxVersionLevel)
	}
	return nil
}

// configs records the explicitly set configs.
func (o *observer) configs() error {
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.Version = 1
	listed, err := callWithRetry[*kmsg.ListConfigResourcesResponse](o.s, list)
	if err != nil {
		return fmt.Errorf("list config resources: %w", err)
	}
	rq := kmsg.NewPtrDescribeConfigsRequest()
	rq.Version = 4
	for _, r := range append(listed.ConfigResources,
		kmsg.ListConfigResourcesResponseConfigResource{Type: int8(kmsg.ConfigResourceTypeBroker)}) {
		if kind := kmsg.ConfigResourceType(r.Type); kind != kmsg.ConfigResourceTypeBrokerLogger &&
			!strings.HasPrefix(r.Name, "__") {
			d := kmsg.NewDescribeConfigsRequestResource()
			d.ResourceType, d.ResourceName = kind, r.Name
			rq.Resources = append(rq.Resources, d)
		}
	}
	rs, err := callWithRetry[*kmsg.DescribeConfigsResponse](o.s, rq)
	if err != nil {
		return fmt.Errorf("describe configs: %w", err)
	}
	for _, r := range rs.Resources {
		set := map[string]string{}
		for _, c := range r.Configs {
			if own := ownSource(r.ResourceType, r.ResourceName); c.Source == own &&
				c.Value != nil && !setImplicitly(own, c.Name) {
				set[c.Name] = *c.Value
			}
		}
		if len(set) > 0 || r.ResourceType == kmsg.ConfigResourceTypeTopic {
			name := resourceNames[r.ResourceType] + " " + r.ResourceName
			o.d.lines["config "+name] = formatConfigs(set)
		}
	}
	return nil
}

var resourceNames = map[kmsg.ConfigResourceType]string{
	kmsg.ConfigResourceTypeTopic: "topic", kmsg.ConfigResourceTypeBroker: "broker",
	kmsg.ConfigResourceTypeGroupConfig:   "group",
	kmsg.ConfigResourceTypeClientMetrics: "metrics",
}

// setImplicitly reports whether Kafka sets the config on its own, as it does for a cluster with ELR.
func setImplicitly(source kmsg.ConfigSource, name string) bool {
	return source == kmsg.ConfigSourceDynamicDefaultBrokerConfig && name == "min.insync.replicas"
}

// ownSource returns the source of a config that is set directly on the resource.
func ownSource(kind kmsg.ConfigResourceType, name string) kmsg.ConfigSource {
	switch {
	case kind == kmsg.ConfigResourceTypeTopic:
		return kmsg.ConfigSourceDynamicTopicConfig
	case kind == kmsg.ConfigResourceTypeBroker && name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case kind == kmsg.ConfigResourceTypeBroker:
		return kmsg.ConfigSourceDynamicBrokerConfig
	case kind == kmsg.ConfigResourceTypeGroupConfig:
		return kmsg.ConfigSourceGroupConfig
	default:
		return kmsg.ConfigSourceClientMetricsConfig
	}
}
