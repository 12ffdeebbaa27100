package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// checkListeners connects to each broker at the address that it advertises to this client. Other listeners may be
// meant for other networks.
func checkListeners(ctx context.Context, c *cluster, r *result) error {
	if c.health == nil && c.controller < 0 { // nothing fences a dead broker, so it would look like a wrong address
		return inapplicable("the cluster has no controller")
	}
	_, errs := queryBrokers(c, func(b broker) (kmsg.Response, error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "jocko-doctor", client.KafkaRelease
		return b.destination.Request(ctx, req)
	})
	for i, b := range c.brokers {
		f := Finding{
			ID: "listener-unreachable", Severity: Critical, isOutage: true,
			Summary: fmt.Sprintf("broker %d cannot be reached at its advertised address", b.id),
			Fix: "Unless the broker has just stopped, open the port to clients, or restart the broker with " +
				"advertised.listeners set to an address of its own that they can reach.",
		}
		if client.IsRejected(errs[i]) {
			f.Summary = fmt.Sprintf("this client cannot log in to broker %d, or cannot complete its TLS handshake", b.id)
			f.Fix = "Read the reason in that broker's log or audit log. Check that the broker has the same security settings as the " +
				"others, and a current certificate and keytab."
		}
		if errs[i] != nil {
			f.addEvidence(Subject{Broker: &b.id}, fmt.Sprintf("a request to %s failed: %s", b.address, client.ErrorText(errs[i])))
		}
		// A successful request does not show which broker responded, so a shared address is a finding too.
		for _, other := range c.brokers {
			if other.address == b.address && other.id != b.id {
				f.addEvidence(Subject{Broker: &other.id}, fmt.Sprintf("broker %d also advertises %s", other.id, b.address))
			}
		}
		f.show("jocko cluster describe")
		r.addFinding(f)
	}
	return nil
}

// checkQuorum reports a metadata quorum that is unhealthy, or has too few voters to survive a failure. A single node is
// not reported.
func checkQuorum(ctx context.Context, c *cluster, r *result) error {
	if err := reportCauses(ctx, c, r); err != nil || len(r.findings) > 0 || len(c.health.Voters) >= 3 {
		return err
	}
	nodes, err := client.DescribeLastKnownVoters(ctx, c.adm)
	if err != nil || len(nodes) < 2 {
		return err
	}
	f := Finding{ID: "quorum-fragile", Severity: Warning, Summary: "the metadata quorum tolerates no failure", Fix: "Use three voters."}
	if len(nodes) == 2 {
		f.Fix = "Add a third node."
	}
	f.addEvidence(Subject{}, "the voters are "+health.NameIDs("node", c.health.Voters...))
	f.show("jocko cluster voters")
	for _, n := range nodes {
		if len(nodes) > 2 && n.Role == client.RoleObserver && !n.IsDown(nodes, slices.Contains(c.fenced, n.Node)) {
			f.suggest(Fixes, fmt.Sprint("jocko cluster voters --add ", n.Node), func() error {
				_, err := client.PlanAddVoter(ctx, c.adm, n.Node)
				return err
			})
		}
	}
	r.addFinding(f)
	return nil
}

// certificateNotice is how long before a certificate expires it is reported, as by the Prometheus alert.
const certificateNotice = 14 * 24 * time.Hour

// checkCertificates examines the certificate chains of this client's TLS connections to all brokers.
func checkCertificates(ctx context.Context, c *cluster, r *result) error {
	dial := c.adm.Wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	var plaintext atomic.Bool
	chains, errs := queryBrokers(c, func(b broker) ([]*x509.Certificate, error) {
		conn, err := dial(ctx, "tcp", b.address)
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", b.id, err)
		}
		defer conn.Close()
		if wrapper, ok := conn.(*timing.ProgressConn); ok {
			conn = wrapper.Conn
		}
		secure, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
		if !ok {
			plaintext.Store(true)
			return nil, nil
		}
		state := secure.ConnectionState()
		if len(state.VerifiedChains) > 0 { // it includes the root
			return state.VerifiedChains[0], nil
		}
		return state.PeerCertificates, nil
	})
	if plaintext.Load() {
		return inapplicable("the connection does not use TLS")
	}
	r.skipAll(errs)
	f := Finding{
		ID: "certificate-expiring", Severity: Warning, Summary: "TLS certificates expire within 14 days",
		Fix: "Replace the certificate files on these brokers; Jocko reloads them without a restart. " +
			"The command renews a certificate from `jocko security init`.",
	}
	f.show("jocko security issue --help")
	for i, chain := range chains {
		for _, cert := range chain {
			if cert.NotAfter.Sub(c.now) < certificateNotice {
				f.addEvidence(Subject{Broker: &c.brokers[i].id}, fmt.Sprintf("broker %d at %s: %q expires at %s", c.brokers[i].id,
					c.brokers[i].address, cert.Subject.String(), cert.NotAfter.UTC().Format(time.RFC3339)))
			}
		}
	}
	r.addFinding(f)
	return nil
}
