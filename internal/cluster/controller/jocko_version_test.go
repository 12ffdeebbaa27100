package controller

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestRegistrationNeedsBaseLevel(t *testing.T) {
	for _, c := range []struct {
		before, supported, after int16
		code                     protocol.Error
	}{
		{0, mirrorLevel, baseLevel, 0},
		{4, baseLevel, baseLevel, 0},
		{baseLevel, mirrorLevel, baseLevel, 0}, // a rollback stays possible
		{mirrorLevel, mirrorLevel, mirrorLevel, 0},
		{0, 0, 0, protocol.ErrUnsupportedVersion},
		{4, 4, 4, protocol.ErrUnsupportedVersion},
		{mirrorLevel, baseLevel, mirrorLevel, protocol.ErrUnsupportedVersion},
	} {
		img := mustApply(t, metadata.Empty(), []metadata.Record{
			&protocol.ClusterRecord{ClusterId: "c"},
			&protocol.FeatureLevelRecord{Name: JockoVersion, FeatureLevel: c.before},
		})
		records, resp := registerStandalone(img, &protocol.BrokerRegistrationRequest{
			BrokerId: 1, ClusterId: "c", LastProducerId: -1,
			Features: []protocol.BrokerRegistrationRequestFeature{{Name: JockoVersion, MaxSupportedVersion: c.supported}},
		})
		img = mustApply(t, img, withRequiredLevel(img, records))
		if code := protocol.Error(resp.ErrorCode); code != c.code || img.Feature(JockoVersion) != c.after {
			t.Errorf("%+v: got %v and level %d", c, code, img.Feature(JockoVersion))
		}
	}
}
