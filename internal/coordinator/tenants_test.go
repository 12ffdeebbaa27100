package coordinator_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

func TestSlowOperationsOfOneTenantLeaveTimeForOthers(t *testing.T) {
	withRig(t, &coordtest.Log{}, func(r *rig) {
		const operations, slow = 40, 10 * time.Millisecond
		ctx, begin := tenant.NewContext(r.t.Context(), r.tenants.Account("User:mallory")), time.Now()
		var mallory sync.WaitGroup
		for range operations {
			mallory.Go(func() {
				_, _ = coordinator.Read(ctx, r.shard(), func() bool {
					time.Sleep(slow)
					return true
				})
			})
		}
		synctest.Wait()
		r.get("g")
		if waited := time.Since(begin); waited > 4*slow {
			r.t.Errorf("another client waited for %v", waited)
		}
		mallory.Wait()
		if elapsed := time.Since(begin); elapsed < operations*slow*9/5 {
			r.t.Errorf("%v of work took only %v, want about twice as long", operations*slow, elapsed)
		}
	})
}

func TestSlowWorkDoesNotBlockItsTenantForLong(t *testing.T) {
	for name, c := range map[string]struct{ inOperation, inAppend, maxWait time.Duration }{
		"slow operation": {inOperation: 2 * time.Second, maxWait: time.Second},
		"stalled disk":   {inAppend: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			log := &coordtest.Log{Fail: func(int, record.Batch) error {
				time.Sleep(c.inAppend)
				return nil
			}}
			withRig(t, log, func(r *rig) {
				ctx := tenant.NewContext(r.t.Context(), r.tenants.Account("User:alice"))
				for range 4 {
					r.must(coordinator.DoTxn(ctx, r.shard(), coordinator.Txn{ProducerID: 1},
						func(a *coordinator.Response[bool]) ([]coordinator.Record, error) {
							time.Sleep(c.inOperation)
							a.Set(true)
							return []coordinator.Record{set("g", 1)}, nil
						}))
				}
				begin := time.Now()
				r.must(coordinator.Read(ctx, r.shard(), func() bool { return true }))
				if waited := time.Since(begin); waited > c.maxWait {
					r.t.Errorf("the next operation waited for %v", waited)
				}
			})
		})
	}
}
