package coordinator_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/coordtest"
	"github.com/travisjeffery/jocko/internal/tenant"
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
