package console

import (
	"context"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	seedRefreshInterval = 2 * time.Second
	// seedFallbackDelay is how long refreshes may fail before the configured seeds are restored.
	seedFallbackDelay = 30 * time.Second
)

// seedUpdater replaces a client's seed brokers with the live brokers. kgo keeps sending a share of its requests to the
// seeds, so a seed that hangs would make pages time out even after the cluster has fenced it.
type seedUpdater struct {
	mu                   sync.Mutex
	started, lastSuccess time.Time
	client               client.Client // whose seeds were last set to current
	current              []string
}

// isDue reports whether the caller should start a refresh.
func (u *seedUpdater) isDue() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.started) < seedRefreshInterval {
		return false
	}
	u.started = time.Now()
	return true
}

// refresh sets the client's seeds to the brokers that the cluster lists. If that has failed for seedFallbackDelay, all
// of those may be gone, so it restores the configured seeds.
func (u *seedUpdater) refresh(ctx context.Context, adm client.Client, configured func() []string) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	brokers, _ := adm.ListBrokers(ctx) // there are none on error
	var seeds []string
	for _, b := range brokers {
		seeds = append(seeds, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(seeds) > 0 {
		u.lastSuccess = time.Now()
	} else if time.Since(u.lastSuccess) > seedFallbackDelay {
		seeds = configured()
	}
	if len(seeds) > 0 && (adm != u.client || !slices.Equal(seeds, u.current)) {
		u.client = adm
		u.current = seeds
		_ = adm.Wire.UpdateSeedBrokers(seeds...) // fails only for an invalid address, and then changes nothing
	}
}
