package coordinator_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

func (r *rig) commitOffset(metadata string, isTransactional bool) (err error) {
	decide := func(a *coordinator.Response[bool]) ([]coordinator.Record, error) {
		a.Set(true)
		value := &protocol.OffsetCommitValue{Offset: 1, Metadata: metadata}
		return []coordinator.Record{coordinator.New(&protocol.OffsetCommitKey{Group: "g"}, value)}, nil
	}
	if isTransactional {
		_, err = coordinator.DoTxn(r.t.Context(), r.shard(), coordinator.Txn{ProducerID: 1}, decide)
	} else {
		_, err = coordinator.Do(r.t.Context(), r.shard(), decide)
	}
	return err
}

func TestLimitAppliesToStoredSize(t *testing.T) {
	const limit = 2000
	repetitive := strings.Repeat("x", 5*limit)
	var random string
	for len(random) < 5*limit {
		random += rand.Text()
	}
	for name, tc := range map[string]struct {
		codec    record.Codec
		metadata string
		fits     bool
	}{
		"compressible":   {record.Gzip, repetitive, true},
		"incompressible": {record.Gzip, random, false},
		"no codec":       {record.None, repetitive, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log := &coordtest.Log{MaxBytes: limit}
				r := newCompressingRig(t, log, tc.codec)
				defer r.stop()
				for _, isTransactional := range []bool{false, true} {
					err := r.commitOffset(tc.metadata, isTransactional)
					if tc.fits && err != nil || !tc.fits && !errors.Is(err, protocol.ErrUnknownServerError) {
						t.Errorf("transactional=%v: got %v", isTransactional, err)
					}
					time.Sleep(10 * time.Second)
				}
				for _, b := range log.Batches() {
					if len(b) > limit {
						t.Errorf("stored a batch of %d bytes", len(b))
					}
				}
				reported := r.tenants.ListPersistent(5 * time.Second)
				isReported := len(reported) == 1 && strings.Contains(reported[0].String(), "max.message.bytes of __consumer_offsets")
				if isReported == tc.fits {
					t.Errorf("the health report would have %v", reported)
				}
			})
		})
	}
}

func TestTenantLimitExemptsLargestRecord(t *testing.T) {
	withRig(t, &coordtest.Log{MaxBytes: 20 << 20}, func(r *rig) {
		ctx := tenant.NewContext(r.t.Context(), r.tenants.Account("User:alice"))
		check := func(records ...coordinator.Record) error {
			rejection, err := coordinator.Read(ctx, r.shard(), func() error { return r.machine.sh.Check(records) })
			r.must(nil, err)
			return rejection
		}
		group := coordinator.New(&protocol.GroupMetadataKey{Group: "g"}, &protocol.GroupMetadataValue{
			Members: []protocol.GroupMetadataValueMemberMetadata{{Subscription: make([]byte, 9<<20)}},
		})
		if err := check(set("small", 1), group); err != nil {
			t.Errorf("one record of 9 MiB: %v", err)
		}
		if err := check(group, group); !errors.Is(err, protocol.ErrPolicyViolation) {
			t.Errorf("two records of 9 MiB: got %v, want POLICY_VIOLATION", err)
		}
	})
}
