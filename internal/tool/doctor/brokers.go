package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// checkBrokers reports brokers that are registered or have replicas, but do not serve.
func checkBrokers(_ context.Context, c *cluster, r *result) error {
	replicas := make(map[int32]int64)
	down := slices.Clone(c.fenced)
	for i := range c.partitions {
		for _, id := range c.partitions[i].replicas {
			replicas[id]++
			if replicas[id] == 1 && !c.isLive(id) { // an unregistered broker appears only in replica lists
				down = append(down, id)
			}
		}
	}
	slices.Sort(down)
	for _, id := range slices.Compact(down) {
		if replicas[id] == 0 && slices.Contains(c.balancer().Decommissioning, id) { // it is meant to be stopped
			continue
		}
		r.addFinding(Finding{
			ID: "broker-down", Severity: Warning, Summary: fmt.Sprintf("broker %d is down", id),
			Evidence: []string{fmt.Sprintf("it is fenced or unregistered, and has %s", client.Plural(replicas[id], "replica"))},
			Fix:      "Start the broker. If it will not return, move its replicas to other brokers.",
			Commands: []string{fmt.Sprintf("jocko broker decommission %d", id)},
		})
	}
	return nil
}

// checkListeners connects to each broker at the address that it advertises to this client. Other listeners may be
// meant for other networks.
func checkListeners(ctx context.Context, c *cluster, r *result) error {
	_, errs := queryBrokers(c, func(b broker) (kmsg.Response, error) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "jocko-doctor", client.KafkaRelease
		return c.adm.Wire.Broker(int(b.id)).Request(ctx, req)
	})
	for i, b := range c.brokers {
		var evidence []string
		if errs[i] != nil {
			evidence = append(evidence, fmt.Sprintf("a request to %s failed: %v", b.address, errs[i]))
		}
		// A successful request does not show which broker responded, so a shared address is a finding too.
		for _, other := range c.brokers {
			if other.address == b.address && other.id != b.id {
				evidence = append(evidence, fmt.Sprintf("broker %d also advertises %s", other.id, b.address))
			}
		}
		r.addFinding(Finding{
			ID: "listener-unreachable", Severity: Critical, Evidence: evidence,
			Summary: fmt.Sprintf("broker %d cannot be reached at its advertised address", b.id),
			Fix: "Unless the broker has just stopped, open the port to clients, or restart the broker with an address " +
				"of its own that they can reach.",
			Commands: []string{"jocko server server.properties --override advertised.listeners=LISTENER://HOST:PORT"},
		})
	}
	return nil
}

// checkQuorum reports a metadata quorum that has failed, or tolerates fewer failures than it could.
func checkQuorum(ctx context.Context, c *cluster, r *result) error {
	if c.controller < 0 {
		r.addFinding(Finding{
			ID: "no-controller", Severity: Critical, Summary: "the cluster has no controller",
			Evidence: []string{"the bootstrap broker knows of none, so leaders are not elected and topics cannot be changed"},
			Fix:      "Start a majority of the voters. If they are permanently lost, recover the quorum from a surviving node.",
			Commands: []string{"jocko cluster recover --help"},
		})
		return nil
	}
	nodes, err := client.DescribeVoters(ctx, c.adm)
	if err != nil {
		return err
	}
	var voters []int32
	var unhealthy, promotions []string
	for _, n := range nodes {
		healthy := !n.IsDown(nodes, slices.Contains(c.fenced, n.Node))
		if n.Role == client.RoleObserver {
			if healthy {
				promotions = append(promotions, fmt.Sprintf("jocko cluster voters --add %d", n.Node))
			}
			continue
		}
		voters = append(voters, n.Node)
		if !healthy {
			unhealthy = append(unhealthy, fmt.Sprintf("voter %d is down or lagging, %d log entries behind", n.Node, n.Lag))
		}
	}
	reportQuorum(r, len(nodes), voters, unhealthy, promotions)
	return nil
}

// reportQuorum reports unhealthy voters, or fewer voters than the cluster needs to survive a failure. A single node is
// not reported. promotions holds the commands that would make the healthy observers voters.
func reportQuorum(r *result, nodes int, voters []int32, unhealthy, promotions []string) {
	majority := len(voters)/2 + 1
	spare := int64(len(voters) - len(unhealthy) - majority)
	f := Finding{
		ID: "quorum-fragile", Severity: Warning,
		Summary:  "the metadata quorum tolerates " + client.Plural(max(spare, 0), "more failure"),
		Evidence: append(unhealthy, "the voters are "+client.NameIDs("node", voters...)),
	}
	switch {
	case len(unhealthy) > 0:
		f.Fix = "Start or replace the unhealthy voters, and do not stop another node until then."
		f.Commands = append([]string{"jocko cluster voters"}, promotions...)
	case len(voters) < 3 && nodes >= 3:
		f.Fix = "Use three voters."
		f.Commands = append(promotions, "jocko cluster voters")
	case nodes == 2:
		f.Fix = "Add a third node."
		f.Commands = []string{"jocko server --join HOST"}
	default:
		return
	}
	r.addFinding(f)
}

// certificateNotice is how long before a certificate expires it is reported, as by the Prometheus alert.
const certificateNotice = 14 * 24 * time.Hour

// checkCertificates examines the certificate chains of this client's TLS connections to all brokers.
func checkCertificates(ctx context.Context, c *cluster, r *result) error {
	dial := c.adm.Wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	chains, errs := queryBrokers(c, func(b broker) ([]*x509.Certificate, error) {
		conn, err := dial(ctx, "tcp", b.address)
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", b.id, err)
		}
		defer conn.Close()
		secure, ok := conn.(*tls.Conn) // the client may have a dialer of its own
		if !ok {
			return nil, nil
		}
		state := secure.ConnectionState()
		if len(state.VerifiedChains) > 0 { // it includes the root
			return state.VerifiedChains[0], nil
		}
		return state.PeerCertificates, nil
	})
	if cfg, _ := c.adm.Wire.OptValue(kgo.DialTLSConfig).(*tls.Config); cfg == nil && len(slices.Concat(chains...)) == 0 {
		return inapplicable("the connection does not use TLS")
	}
	r.skipAll(errs)
	f := Finding{
		ID: "certificate-expiring", Severity: Warning, Summary: "TLS certificates expire within 14 days",
		Fix: "Replace the certificate files on these brokers; Jocko reloads them without a restart. " +
			"The command renews a certificate from `jocko security init`.",
		Commands: []string{"jocko security issue --help"},
	}
	for i, chain := range chains {
		for _, cert := range chain {
			if cert.NotAfter.Sub(c.now) < certificateNotice {
				f.Evidence = append(f.Evidence, fmt.Sprintf("broker %d at %s: %q expires at %s", c.brokers[i].id,
					c.brokers[i].address, cert.Subject.String(), cert.NotAfter.UTC().Format(time.RFC3339)))
			}
		}
	}
	r.addFinding(f)
	return nil
}
