package controller

import (
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestRegistrationNeedsOldestPeerLevel(t *testing.T) {
	for _, c := range []struct {
		before, supported, after int16
		code                     protocol.Error
	}{
		{0, oldestPeerLevel, baseLevel, 0},
		{4, journalLevel, baseLevel, 0},
		{baseLevel, journalLevel, baseLevel, 0},
		{bucketLevel, journalLevel, bucketLevel, 0}, // a rollback stays possible
		{bucketLevel, oldestPeerLevel, bucketLevel, 0},
		{0, 0, 0, protocol.ErrUnsupportedVersion},
		{baseLevel, oldestPeerLevel - 1, baseLevel, protocol.ErrUnsupportedVersion},
		{journalLevel, oldestPeerLevel, journalLevel, protocol.ErrUnsupportedVersion},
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

// A cluster whose stored level is low keeps that level until a record needs a higher one.
func TestRecordsRaiseTheLevel(t *testing.T) {
	log := new(memoryLog)
	run(t, log, func(t *testing.T, n *standaloneNode) {
		commit := func(want int16, records ...metadata.Record) {
			t.Helper()
			err := n.controller.update(t.Context(), func(*metadata.Image) ([]metadata.Record, error) { return records, nil })
			if got := log.Image().Feature(JockoVersion); err != nil || got != want {
				t.Fatalf("after a %T: got level %d and %v, want level %d", records[0], got, err, want)
			}
		}
		mirror := &protocol.MirrorRecord{Name: "m", Id: randomID()}
		commit(baseLevel, &protocol.ClusterRecord{ClusterId: "c"}, &protocol.FeatureLevelRecord{Name: JockoVersion, FeatureLevel: baseLevel})
		commit(baseLevel, &protocol.FeatureLevelRecord{Name: shareFeature, FeatureLevel: 1})
		commit(mirrorLevel, mirror)
		commit(bucketLevel, &protocol.BackupRecord{Id: "b"})
		commit(bucketLevel, mirror)
	})
}
