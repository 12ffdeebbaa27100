package kafkaenv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// ZooKeeper is the ensemble of a broker that was configured for ZooKeeper and runs standalone. A broker's configs do
// not show whether it has peers, but all brokers of a cluster name the same ensemble (decision 0072).
type ZooKeeper struct {
	Servers  []string // host[:port]
	Chroot   string   // "" or a path
	BrokerID string   // as configured, or -1
}

// suspectsPeers reports whether the broker's ID is not that of a first broker. It then starts only with the claim.
func (z *ZooKeeper) suspectsPeers() bool {
	return !slices.Contains([]string{"-1", "0", "1"}, z.BrokerID)
}

const (
	claimSessionTimeout = 6 * time.Second
	claimInterval       = time.Second
	// staleClaimTimeout outlasts the session of a broker that was killed.
	staleClaimTimeout = 15 * time.Second
	releaseTimeout    = 3 * time.Second
	// firstResponseTimeout is how long a broker that is probably the only one waits for ZooKeeper to start.
	firstResponseTimeout = 10 * time.Second
	// requiredClaimTimeout is how long any other broker waits, as in Confluent's image.
	requiredClaimTimeout = 40 * time.Second
)

// ErrSeveralBrokers is wrapped by the errors of RunAlone for a broker that has, or may have, peers.
var ErrSeveralBrokers = errors.New(clusterAdvice)

// RunAlone calls run while it holds an ephemeral node in ZooKeeper, and returns its error. If another broker, of Jocko
// or Kafka, uses the ensemble, it does not call run, or cancels it, and fails with ErrSeveralBrokers. ZooKeeper need not
// respond unless the broker ID is above 1: the claim is then made as soon as it does.
func (z *ZooKeeper) RunAlone(ctx context.Context, logger *slog.Logger, run func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	attempts := make(chan error, 1)
	released := make(chan struct{})
	go func() {
		defer close(released)
		cancel(z.holdClaim(ctx, attempts))
	}()
	err := z.awaitClaim(ctx, logger, attempts)
	if err == nil && ctx.Err() == nil {
		err = run(ctx)
	}
	cancel(nil)
	select {
	case <-released: // so that a restart need not wait for the session to expire
	case <-time.After(releaseTimeout):
	}
	if cause := context.Cause(ctx); errors.Is(cause, ErrSeveralBrokers) {
		return errors.Join(cause, err)
	}
	return err
}

// otherBrokerError means that another broker uses the ensemble, or did so until a moment ago.
type otherBrokerError struct {
	name string
	// mayBeSelf is set if it has the same ID, as a killed process of this broker would.
	mayBeSelf bool
}

func (e *otherBrokerError) Error() string { return e.name + " has the same zookeeper.connect" }

// awaitClaim returns nil when the broker may start, or ctx has ended.
func (z *ZooKeeper) awaitClaim(ctx context.Context, logger *slog.Logger, attempts <-chan error) error {
	timeout := time.After(firstResponseTimeout)
	logger.Info("waiting for ZooKeeper to confirm that this is the only broker", "servers", strings.Join(z.Servers, ","))
	if z.suspectsPeers() {
		timeout = time.After(requiredClaimTimeout)
	}
	last := errors.New("no response")
	for {
		select {
		case last = <-attempts:
			if errors.As(last, new(*otherBrokerError)) {
				timeout = nil // holdClaim decides
			} else if last == nil || errors.As(last, new(*net.DNSError)) && !z.suspectsPeers() {
				return nil // An unknown name means that the file has no such service.
			}
		case <-timeout:
			if !z.suspectsPeers() {
				return nil
			}
			return fmt.Errorf("the broker ID suggests several brokers, and ZooKeeper at %s cannot confirm that this is the only "+
				"one (%v). If it is, remove zookeeper.connect. Otherwise, %w", strings.Join(z.Servers, ","), last, ErrSeveralBrokers)
		case <-ctx.Done():
			return nil
		}
	}
}

// holdClaim makes and renews the claim until ctx ends, and offers the result of each attempt. It fails if another broker
// is present, and waits for staleClaimTimeout first if that may be an earlier process of this one.
func (z *ZooKeeper) holdClaim(ctx context.Context, attempts chan<- error) error {
	var conn *zk.Conn
	lastAlone := time.Now()
	for {
		var err error
		if conn == nil { // Connect only resolves the names, which fails until the container has started.
			conn, _, err = zk.Connect(z.Servers, claimSessionTimeout, zk.WithLogger(log.New(io.Discard, "", 0)))
		}
		if err == nil {
			err = z.claim(conn)
		}
		select {
		case attempts <- err:
		default:
		}
		other, hasPeer := errors.AsType[*otherBrokerError](err)
		if !hasPeer {
			lastAlone = time.Now()
		} else if !other.mayBeSelf || time.Since(lastAlone) > staleClaimTimeout {
			conn.Close()
			return fmt.Errorf("%w, and each would become a cluster of its own; %w", err, ErrSeveralBrokers)
		}
		if !hasPeer && err != nil && conn != nil && conn.State() != zk.StateHasSession {
			conn.Close() // its container may get another address
			conn = nil
		}
		select {
		case <-time.After(claimInterval):
		case <-ctx.Done():
			if conn != nil {
				conn.Close()
			}
			return nil
		}
	}
}

// claim creates the ephemeral node unless the session already has it.
func (z *ZooKeeper) claim(conn *zk.Conn) error {
	ids, _, err := conn.Children(z.Chroot + "/brokers/ids")
	if len(ids) > 0 {
		return &otherBrokerError{"Apache Kafka broker " + ids[0], len(ids) == 1 && (ids[0] == z.BrokerID || z.BrokerID == "-1")}
	}
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return err
	}
	path := "/jocko-standalone" + strings.ReplaceAll(z.Chroot, "/", "-") // the chroot may not exist
	owner, stat, err := conn.Get(path)
	if errors.Is(err, zk.ErrNoNode) {
		host, _ := os.Hostname() // only for the other broker's error
		if _, err = conn.Create(path, []byte(z.BrokerID+"@"+host), zk.FlagEphemeral, zk.WorldACL(zk.PermRead)); errors.Is(err, zk.ErrNodeExists) {
			return &otherBrokerError{"another broker", true}
		}
	} else if err == nil && stat.EphemeralOwner != conn.SessionID() {
		id, host, _ := strings.Cut(string(owner), "@")
		return &otherBrokerError{fmt.Sprintf("the broker on host %q", host), id == z.BrokerID}
	}
	return err
}
