package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/authz"
	"github.com/travisjeffery/jocko/test/hostile"
)

// The users of the hostile-tenant workload. All but userWithoutACLs may do everything under their own prefix.
const (
	bystanderUser   = "bystander"
	userWithPrefix  = "mallory"
	userWithoutACLs = "nobody"
)

const (
	// hostileMemory limits Jocko. Kafka cannot run in it, and gets its usual heap without a limit.
	hostileMemory = 256 * mib
	// bystanderRate is in records per second.
	bystanderRate = 1000
	// attackPeriods is the length of the attack in multiples of -time.
	attackPeriods = 3
	// stallLimit is how long after the last record was due a broker is killed for having stalled.
	stallLimit    = 20 * time.Second
	probeInterval = 100 * time.Millisecond
	// healthTimeout is the default of a Kubernetes probe.
	healthTimeout = time.Second
)

var hostileTenantRow = &workload{
	name:      "hostile-tenant",
	title:     "a tenant's 1,000 records/s, while two others send worst-case requests and a stranger floods every port",
	placement: pinned, ownBrokers: true, brokers: 1, long: true, run: hostileTenant,
	config: authz.Config(bystanderUser, userWithPrefix, userWithoutACLs),
	configure: func(kind brokers.Kind, opt *brokers.Options) {
		opt.SASL = true
		if kind == brokers.Jocko {
			opt.Admin = true
			opt.Memory = hostileMemory
			opt.Config["audit.log.file"] = filepath.Join(opt.Dir, "audit.log")
		}
	},
	goals: []goal{lower("p99 ms", 1, 0), lower("peak RSS MiB", 0, 0).atMost(hostileMemory / mib)},
}

// hostileTenant measures a bystander's end-to-end latency before and during an attack. A run in which Jocko exits, fails a
// health check or returns an error to the bystander is an error. For Kafka, those are results.
func hostileTenant(ctx context.Context, e *env) (values, error) {
	b, err := startWithAllPorts(ctx, e)
	if err != nil {
		return nil, err
	}
	defer b.Kill()
	by, err := newBystander(ctx, e, b)
	if err != nil {
		return nil, err
	}
	if _, err := by.runLoad(ctx, "warm-up", 10_000, e.seconds); err != nil {
		return nil, err
	}
	quiet, err := by.runLoad(ctx, "quiet", bystanderRate, e.seconds/2)
	if err = errors.Join(err, by.failures.first()); err != nil {
		return nil, fmt.Errorf("before the attack: %w", err)
	}

	attacker, err := startAttacker(b)
	if err != nil {
		return nil, err
	}
	defer attacker.Kill()
	v, loadErr := by.observe(ctx, attackPeriods*e.seconds)
	if err := attacker.Stop(); err != nil {
		return nil, err
	}
	if err := attacker.Wait(); err != nil {
		return nil, fmt.Errorf("attacker: %w", err)
	}
	v["quiet p99 ms"] = quiet["p99 ms"]
	failure := errors.Join(loadErr, by.failures.first(), by.unhealthy.first())
	switch {
	case failure == nil:
	case e.kind == brokers.Kafka:
		fmt.Printf("     %.300v\n", failure)
	default:
		return nil, fmt.Errorf("%w (%s)", failure, v)
	}
	return v, nil
}

// startWithAllPorts starts one broker. Jocko opens its inter-node ports only as a member of a cluster.
func startWithAllPorts(ctx context.Context, e *env) (*brokers.Broker, error) {
	if e.kind == brokers.Kafka {
		return startDedicated(ctx, e)
	}
	cluster, err := e.cluster(ctx, e.dir)
	if err != nil {
		return nil, err
	}
	return cluster[0], nil
}

// bystander is the tenant that is not supposed to notice the attack.
type bystander struct {
	env       env
	target    *hostile.Target
	failures  failureLog // of its requests and connections, whether or not a retry succeeds
	unhealthy failureLog // of the health checks
	consumed  atomic.Int64
}

// newBystander grants all users their ACLs, and waits until the bystander's requests succeed.
func newBystander(ctx context.Context, e *env, b *brokers.Broker) (*bystander, error) {
	by := &bystander{env: *e, target: newTarget(new(net.Dialer), b.SASLAddr, bystanderUser)}
	by.env.broker, by.env.brokers = b, []*brokers.Broker{b}
	admin, err := authz.Dial(b.Addr, "")
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	for _, user := range []string{userWithPrefix, bystanderUser} {
		if err := admin.CreateACLs(newTarget(nil, "", user).ACLs(user)...); err != nil {
			return nil, err
		}
	}
	// The ACLs take effect and the coordinators load in the background.
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(probeInterval) {
		if _, err = by.target.Prepare(); err == nil {
			err = hostile.Bystander{Target: by.target}.Check()
		}
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return by, err
		}
	}
}

func newTarget(dialer *net.Dialer, addr, user string) *hostile.Target {
	return &hostile.Target{Prefix: user + "-", Dial: func() (net.Conn, error) {
		raw, err := dialer.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		c, err := authz.Login(raw, user)
		if err != nil {
			return nil, err
		}
		return raw, c.SetDeadline(time.Time{})
	}}
}

// runLoad produces and consumes a new topic with a new client and group.
func (by *bystander) runLoad(ctx context.Context, name string, perSecond int, length time.Duration) (values, error) {
	e := by.env
	e.topic = by.target.Prefix + name
	e.seconds = length
	return paced{perSecond: perSecond, topics: 1, parts: partitions, valueSize: 100, options: []kgo.Opt{
		kgo.SeedBrokers(e.broker.SASLAddr), kgo.WithHooks(by),
		kgo.SASL(plain.Auth{User: bystanderUser, Pass: authz.Password}.AsMechanism()),
	}}.run(ctx, &e)
}

// OnBrokerE2E implements kgo.HookBrokerE2E. It records the failures that the client hides by retrying.
func (by *bystander) OnBrokerE2E(_ kgo.BrokerMetadata, _ int16, e2e kgo.BrokerE2E) {
	if err := e2e.Err(); !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) {
		by.failures.add(err)
	}
}

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered.
func (by *bystander) OnFetchRecordBuffered(*kgo.Record) { by.consumed.Add(1) }

// observe runs the load and the probes, until the broker exits or stalls at the latest. It returns values even with an
// error.
func (by *bystander) observe(ctx context.Context, length time.Duration) (values, error) {
	b, began := by.env.broker, time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	v := values{}
	var probes sync.WaitGroup
	var checks, health histogram
	probes.Go(func() { repeatProbe(ctx, hostile.Bystander{Target: by.target}.Check, &checks, &by.failures) })
	if b.AdminAddr != "" {
		probes.Go(func() { repeatProbe(ctx, func() error { return probeLiveness(b.AdminAddr) }, &health, &by.unhealthy) })
	}
	probes.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			if !b.Running() {
				v["exited after s"] = time.Since(began).Seconds()
				cancel(errors.New("the broker has exited"))
			} else if usage, err := b.Usage(); err == nil {
				v["peak RSS MiB"] = float64(usage.Peak) / mib
			}
		}
	})
	// Only a closed connection ends the requests that wait for a stalled broker.
	stall := time.AfterFunc(settleTime+length+stallLimit, func() {
		cancel(errors.New("the broker has stalled"))
		b.Kill()
	})
	defer stall.Stop()
	by.consumed.Store(0)
	load, err := by.runLoad(ctx, "attacked", bystanderRate, length)
	err = errors.Join(context.Cause(ctx), err)
	cancel(nil)
	probes.Wait()

	maps.DeleteFunc(load, func(name string, _ float64) bool {
		return name != "p50 ms" && name != "p99 ms" && name != "max ms" && name != "ack p99 ms" && name != "broker CPU %"
	})
	maps.Copy(v, load)
	v["records delivered %"] = 100 * float64(by.consumed.Load()) / (bystanderRate * (settleTime + length).Seconds())
	v["errors"] = float64(by.failures.count.Load())
	v["new client p99 ms"] = float64(checks.quantile(0.99)) / 1e6
	if b.AdminAddr != "" {
		v["failed health checks"] = float64(by.unhealthy.count.Load())
		v["health max ms"] = float64(health.max) / 1e6
	}
	return v, err
}

// repeatProbe calls probe until ctx ends, and records its latencies and failures.
func repeatProbe(ctx context.Context, probe func() error, latency *histogram, failures *failureLog) {
	for ; ctx.Err() == nil; time.Sleep(probeInterval) {
		began := time.Now()
		failures.add(probe())
		latency.add(int64(time.Since(began)))
	}
}

// probeLiveness requests /healthz on a new connection, as a kubelet does.
func probeLiveness(addr string) error {
	client := http.Client{Timeout: healthTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + addr + "/healthz")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New("health check: " + response.Status)
	}
	return nil
}

// failureLog counts errors and keeps the first. It is safe for concurrent use.
type failureLog struct {
	count    atomic.Int64
	earliest atomic.Pointer[error]
}

// add ignores a nil error.
func (l *failureLog) add(err error) {
	if err != nil {
		l.count.Add(1)
		l.earliest.CompareAndSwap(nil, &err)
	}
}

func (l *failureLog) first() error {
	if err := l.earliest.Load(); err != nil {
		return *err
	}
	return nil
}
