package controller

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestTopicPolicyNeedsUpgradedNodes(t *testing.T) {
	checkNeedsTenantLevel(t, "topic.policy", "*: partitions<=1")
}

func TestConnectionLimitsNeedUpgradedNodes(t *testing.T) {
	checkNeedsTenantLevel(t, "max.connections.per.ip.overrides", "10.0.0.1:0")
	checkNeedsTenantLevel(t, "listener.name.plaintext.max.connections", "1")
	checkNeedsTenantLevel(t, "listener.name.plaintext.max.connection.creation.rate", "1")
}

// checkNeedsTenantLevel checks that a cluster-wide default can be set only if all nodes support tenantLevel.
func checkNeedsTenantLevel(t *testing.T, name, value string) {
	t.Helper()
	m := &protocol.AlterConfigsRequest{Resources: []protocol.AlterConfigsRequestAlterConfigsResource{{
		ResourceType: metadata.BrokerResource,
		Configs:      []protocol.AlterConfigsRequestAlterableConfig{{Name: name, Value: &value}},
	}}}
	cfg := config.NewBroker(nil)
	for _, supported := range []int16{generationLevel, tenantLevel} {
		img := upgradedImage(t, supported)
		errs, _ := ValidateBrokerConfigs(img, m, 1, cfg)
		rejected := errors.Is(errs[metadata.Resource{Type: metadata.BrokerResource}], protocol.ErrUnsupportedVersion)
		records, _ := alterConfigs(img, legacyChanges(m), cfg)
		level := mustApply(t, img, withRequiredLevel(img, records)).Feature(JockoVersion)
		if rejected != (supported < tenantLevel) || level != supported {
			t.Errorf("with a node of level %d: the broker returned %v, and the level became %d", supported, errs, level)
		}
	}
}
