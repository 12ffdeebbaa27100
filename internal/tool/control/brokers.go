package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/testing/localcluster"
)

func (a *API) lookupBroker(id string) (*localcluster.Broker, error) {
	brokers := a.opt.Cluster.Brokers
	n, err := strconv.Atoi(id)
	if err != nil || n < 1 || n > len(brokers) {
		return nil, fmt.Errorf("there is no broker %s: the IDs are 1 to %d", id, len(brokers))
	}
	return brokers[n-1], nil
}

func (a *API) changeBroker(r *http.Request, _ wait) (any, error) {
	b, err := a.lookupBroker(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	action := r.PathValue("action")
	a.opt.Logger.Info("broker action requested", "broker", b.ID, "action", action)
	if err := a.act(b, action); err != nil {
		return nil, fmt.Errorf("broker %d: %w", b.ID, err)
	}
	if action == "start" || action == "restart" {
		return empty{}, a.awaitStarting(r.Context())
	}
	return empty{}, nil
}

func (a *API) act(b *localcluster.Broker, action string) error {
	a.brokersMu.Lock()
	defer a.brokersMu.Unlock()
	switch action {
	case "stop":
		return b.Stop()
	case "kill":
		return b.Kill()
	case "start":
		return b.Launch()
	case "restart":
		if err := b.Stop(); err != nil {
			return err
		}
		return b.Launch()
	case "pause", "resume":
		return b.SetPaused(action == "pause")
	case "isolate", "rejoin":
		return b.SetIsolated(action == "isolate")
	case "lose-disk":
		return b.LoseDisk()
	}
	return fmt.Errorf("unknown action %q: want stop, kill, start, restart, pause, resume, isolate, rejoin or lose-disk", action)
}

// awaitStarting waits for the brokers that can become ready, so that a test can start them one after the other.
func (a *API) awaitStarting(ctx context.Context) error {
	if a.checkMajority() != nil {
		return nil
	}
	for _, b := range a.opt.Cluster.Brokers {
		if b.State() != localcluster.Available {
			continue
		}
		if err := b.AwaitReady(ctx); err != nil {
			return fmt.Errorf("broker %d: %w", b.ID, err)
		}
	}
	return a.poll(ctx, a.checkCaughtUp)
}

// checkCaughtUp fails until the available brokers have their votes and are in their ISRs. Before that, the next failure is a
// second one.
func (a *API) checkCaughtUp(ctx context.Context) error {
	nodes, err := a.opt.Cluster.AvailableNodes()
	if err != nil {
		return err
	}
	for _, n := range nodes {
		if err := n.CheckReady(); err != nil {
			return fmt.Errorf("broker at %s: %w", n.Addr(), err)
		}
	}
	// A node does not vote for a candidate whose promotion it has not received.
	for _, n := range nodes[1:] {
		if !slices.Equal(n.Voters(), nodes[0].Voters()) {
			return errors.New("a change of the metadata quorum has not reached every broker")
		}
	}
	return a.awaitMetadata(ctx)
}

// checkMajority fails if too few brokers are available to change the metadata.
func (a *API) checkMajority() error {
	var missing []string
	for _, b := range a.opt.Cluster.Brokers {
		if state := b.State(); state != localcluster.Available {
			missing = append(missing, fmt.Sprintf("broker %d is %s", b.ID, state))
		}
	}
	if 2*len(missing) >= len(a.opt.Cluster.Brokers) {
		return fmt.Errorf("this call needs a majority of the brokers, but %s", strings.Join(missing, ", and "))
	}
	return nil
}
