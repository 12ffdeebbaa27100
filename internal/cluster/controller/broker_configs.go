package controller

import (
	"strconv"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ValidateBrokerConfigs validates the configuration that an AlterConfigs or IncrementalAlterConfigs
// request would give the broker self, and returns the errors by resource. cfg is that broker's
// configuration under img.
//
// As in Kafka, the broker that receives the request calls it before forwarding, because the
// controller does not know its static config. Errors that do not depend on the static config are
// left to the controller.
//
// next is the configuration that results if the request changes this broker's own configs, and otherwise nil.
func ValidateBrokerConfigs(img *metadata.Image, request protocol.Message, self metadata.BrokerID,
	cfg *config.Broker,
) (errs map[metadata.Resource]error, next *config.Broker) {
	cluster := metadata.Resource{Type: metadata.BrokerResource}
	own := metadata.Resource{Type: metadata.BrokerResource, Name: strconv.Itoa(int(self))}
	changes := make(map[metadata.Resource][]resourceChange)
	for _, ch := range configChanges(request) {
		if ch.resource == cluster || ch.resource == own {
			changes[ch.resource] = append(changes[ch.resource], ch)
		}
	}
	errs = make(map[metadata.Resource]error)
	defaults := img.Config(cluster)
	for _, r := range []metadata.Resource{cluster, own} {
		if len(changes[r]) != 1 || checkChangesSize(changes[r]) != nil {
			continue
		}
		ch := &changes[r][0]
		after, err := alteredConfigs(img, ch, cfg)
		if err != nil {
			continue
		}
		set := ch.set(after)
		if r == own {
			next = cfg.Resolve(after, defaults)
			err = config.CheckBrokerChange(cfg, next, config.SourceDynamicBroker, set)
		} else if err = config.CheckClusterDefaults(cfg, defaults, after, set); err == nil {
			err = config.CheckBrokerChange(cfg, cfg.Resolve(img.Config(own), after), config.SourceDynamicDefaultBroker, set)
		}
		if err != nil {
			errs[r] = configError(err)
		} else if r == cluster {
			defaults = after
		}
	}
	return errs, next
}

// configChanges returns the changes in an AlterConfigs or IncrementalAlterConfigs request.
func configChanges(request protocol.Message) []resourceChange {
	if m, ok := request.(*protocol.AlterConfigsRequest); ok {
		return legacyChanges(m)
	}
	return incrementalChanges(request.(*protocol.IncrementalAlterConfigsRequest))
}
