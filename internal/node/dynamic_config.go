package node

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// configCache holds the last result of config.Broker.Resolve, so that requests do not pay for
// validation. It is safe for concurrent use.
type configCache struct {
	last atomic.Pointer[resolvedConfig]
}

type resolvedConfig struct {
	perBroker, cluster map[string]string
	config             *config.Broker
}

// resolve compares maps by identity: images share a config map until a record changes it.
func (c *configCache) resolve(static *config.Broker, perBroker, cluster map[string]string) *config.Broker {
	r := c.last.Load()
	if r == nil || !sameMap(r.perBroker, perBroker) || !sameMap(r.cluster, cluster) {
		r = &resolvedConfig{perBroker, cluster, static.Resolve(perBroker, cluster)}
		c.last.Store(r)
	}
	return r.config
}

func sameMap(a, b map[string]string) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
}

// logConfigProblems logs the values of cfg that are ignored or capped, unless they are the same as
// in prev, which is nil at startup.
func logConfigProblems(env *Env, prev, cfg *config.Broker) {
	if prev == nil || !slices.Equal(prev.Ignored(), cfg.Ignored()) {
		for _, v := range cfg.Ignored() {
			env.Logger.Warn("invalid dynamic config ignored; correct or delete it", "key", v.Key,
				"cluster_default", v.Source == config.SourceDynamicDefaultBroker, "error", v.Reason)
		}
	}
	requested := cleanerOptions(cfg, env.Memory)
	if o := capCleaner(requested, env.Memory); o != requested && (prev == nil || cleanerOptions(prev, env.Memory) != requested) {
		env.Logger.Warn("log cleaner config capped", "threads", o.Threads, "dedupe_buffer_bytes", o.DedupeBytes,
			"io_buffer_bytes", o.IOBytes, "load_factor", o.LoadFactor)
	}
}

// capCleaner limits the cleaner's resources, for which Kafka accepts values that no machine can
// provide. memory is the process's limit in bytes, or 0 if it is unknown.
func capCleaner(o commitlog.CleanerOptions, memory int64) commitlog.CleanerOptions {
	if memory <= 0 {
		memory = 8 << 30
	}
	o.Threads = min(o.Threads, 128)
	o.DedupeBytes = min(o.DedupeBytes, memory/4)
	o.IOBytes = min(o.IOBytes, memory/16, 64<<20)
	if o.LoadFactor > 0 { // otherwise the default applies
		o.LoadFactor = max(o.LoadFactor, 0.1)
	}
	return o
}
