package node

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// throttleHook records whether a response had a throttle time.
type throttleHook struct{ throttled atomic.Bool }

func (h *throttleHook) OnBrokerThrottle(kgo.BrokerMetadata, time.Duration, bool) {
	h.throttled.Store(true)
}

// TestRequestQuota runs in real time, because handling a request takes no virtual time.
func TestRequestQuota(t *testing.T) {
	n := runWithMetrics(t, Env{FS: vfs.NewMem()}, nil)
	altered, err := kadm.NewClient(client(t, n)).AlterClientQuotas(testContext(t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("app")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "request_percentage", Value: 0.1}},
	}})
	if err != nil || altered[0].Err != nil {
		t.Fatal(err, altered)
	}
	var hook throttleHook
	app := kadm.NewClient(client(t, n, kgo.ClientID("app"), kgo.WithHooks(&hook)))
	for ctx := testContext(t); !hook.throttled.Load(); {
		if _, err := app.DescribeBrokerConfigs(ctx, 1); err != nil {
			t.Fatalf("the client was not throttled: %v", err)
		}
	}
	if scrape(t, n)[`jocko_quota_throttled_requests_total{quota="request_percentage"}`] == 0 {
		t.Error("the throttled request was not counted")
	}
}
