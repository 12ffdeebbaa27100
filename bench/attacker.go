package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/hostile"
)

// attackVariable is the environment variable that makes this program the attacker of the hostile-tenant workload. It
// holds attackedPorts as JSON.
const attackVariable = "BENCH_ATTACK"

const (
	// attackEntries is the length of the attacks' lists: about the longest that a broker with hostileMemory accepts.
	attackEntries = 20_000
	attackLimit   = time.Second
)

// attackedPorts are a broker's addresses as host:port. Those that it lacks are empty.
type attackedPorts struct{ SASL, Cluster, Serf, Admin string }

// startAttacker starts the attack in a process of the lowest priority, so that neither its CPU time nor its garbage
// collection counts as the bystander's latency. SIGTERM ends it.
func startAttacker(b *brokers.Broker) (*brokers.Child, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	plan, err := json.Marshal(attackedPorts{b.SASLAddr, b.Config("cluster.listener"), b.Config("serf.listener"), b.AdminAddr})
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("nice", "-n", "19", self)
	cmd.Env = append(os.Environ(), attackVariable+"="+string(plan))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return brokers.StartChild(cmd)
}

// runAttacker attacks until SIGTERM, from an address of its own, and prints how much it has sent.
func runAttacker(plan string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var ports attackedPorts
	if err := json.Unmarshal([]byte(plan), &ports); err != nil {
		return err
	}
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 66)}, Timeout: 5 * time.Second}
	var all sync.WaitGroup
	for _, user := range []string{userWithPrefix, userWithoutACLs} {
		target := newTarget(dialer, ports.SASL, user)
		apis, err := target.Prepare()
		if err != nil {
			return err
		}
		all.Go(func() {
			totals := target.Sustain(ctx, apis, attackEntries, attackLimit)
			fmt.Printf("     %s: %d attacks of %d MB, %d could not connect\n", user, totals.Attacks, totals.Bytes/mb, totals.Unreachable)
		})
	}
	for addr, message := range map[string][]byte{
		ports.SASL: hostile.IncompleteRequest, ports.Cluster: hostile.IncompleteTLS, ports.Serf: hostile.IncompleteGossip,
		ports.Admin: hostile.IncompleteHTTP,
	} {
		if addr == "" {
			continue
		}
		all.Go(func() {
			opened := hostile.FloodPort(ctx, func() (net.Conn, error) { return dialer.Dial("tcp", addr) }, message)
			fmt.Printf("     %s: %d connections without credentials\n", addr, opened)
		})
	}
	<-ctx.Done()
	time.AfterFunc(10*time.Second, func() { os.Exit(0) }) // a login waits for minutes on a broker that has stalled
	all.Wait()
	return nil
}
