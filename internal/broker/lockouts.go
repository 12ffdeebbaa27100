package broker

import (
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/server"
)

// The functions in this file select the rejections that can stop an application, and report them to Options.Lockouts.

// noteFailedLogin ignores a peer that has not completed one Kafka request, because that may be a port scanner.
// It also ignores the logins with which jocko apply compares passwords.
func (b *Broker) noteFailedLogin(rq *Request, s *saslSession, err *sasl.Error) {
	if s.state == awaitingVersions && rq.Header.Key != protocol.SaslHandshake || s.clientID == protocol.PasswordCheckClientID {
		return
	}
	b.Lockouts.NoteRejection(clients.Rejection{
		Kind: health.LoginFailing, User: err.User, ClientID: s.clientID, Address: clients.ParseAddress(rq.Conn.RemoteAddr().String()),
		Reason: err.Reason,
	})
}

// noteFailedHandshake reports the TLS errors that only a misconfigured Kafka client causes. Scanners and load balancers fail in other ways.
func (b *Broker) noteFailedHandshake(conn *server.Conn, reason metrics.CloseReason, err error) {
	if reason != metrics.ClosedHandshake && reason != metrics.ClosedWrongProtocol {
		return
	}
	r := clients.Rejection{Kind: health.LoginFailing, Address: clients.ParseAddress(conn.RemoteAddr().String())}
	rejected, hasCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	plaintext, isPlaintext := errors.AsType[tls.RecordHeaderError](err)
	alert, isAlert := errors.AsType[*net.OpError](err)
	switch {
	case hasCertificate:
		r.User = rejected.UnverifiedCertificates[0].Subject.String()
		r.Reason = "its certificate is rejected: " + rejected.Err.Error()
	case isPlaintext && isKafkaRequest(plaintext.RecordHeader):
		r.Reason = "plaintext request on a TLS listener; set the client's security.protocol to SSL or SASL_SSL"
	case isAlert && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate"):
		r.Reason = "it rejects the broker's certificate (" + alert.Err.Error() + "); check the client's truststore"
	default:
		return
	}
	b.Lockouts.NoteRejection(r)
}

// isKafkaRequest reports whether a connection's first bytes are the size of a small request, and the high byte of an API key.
func isKafkaRequest(first [5]byte) bool {
	return first[0] == 0 && first[1] == 0 && first[2]|first[3] != 0 && first[4] == 0
}

// applicationAPIs are those that producers, consumers, Streams and Connect need. Consoles and exporters poll the others for whatever they
// may see, and a person who is denied a change reads the error.
var applicationAPIs = []protocol.Key{
	protocol.Produce, protocol.Fetch, protocol.ShareFetch, protocol.Metadata, protocol.FindCoordinator, protocol.JoinGroup, protocol.OffsetCommit,
	protocol.ConsumerGroupHeartbeat, protocol.ShareGroupHeartbeat, protocol.StreamsGroupHeartbeat, protocol.InitProducerId,
	protocol.AddPartitionsToTxn, protocol.AddOffsetsToTxn, protocol.TxnOffsetCommit, protocol.CreateTopics, protocol.DeleteRecords,
}

// isLookingAround reports whether a denial goes to the console, or to a command that only tries to look something up. The commands
// probe for internal topics, and the doctor looks up every group and topic that a list of the cluster has named.
func (rq *Request) isLookingAround(a permission, name string) bool {
	isLookup := strings.HasPrefix(rq.ClientID(), protocol.AdminClientPrefix) && a.op == auth.Describe
	isInternal := metadata.IsInternal(name) || name == registry.Topic
	return rq.ClientID() == protocol.ConsoleClientID || isLookup && (isInternal || rq.allows(toDescribeCluster, ""))
}

// noteDenial reports a denial that can stop an application. deny is the ACL that has matched, or nil.
func (rq *Request) noteDenial(a permission, name string, deny *acl.ACL) {
	if !slices.Contains(applicationAPIs, rq.api.key) || rq.isLookingAround(a, name) {
		return
	}
	name = strings.Clone(name) // it may be a part of a longer string
	store, authorizer, subject := rq.broker.Store, rq.authorizer, rq.subject
	r := clients.Rejection{
		Kind: health.AccessDenied, User: subject.Principal().Name, ClientID: rq.ClientID(), Address: clients.ParseAddress(rq.Conn.RemoteAddr().String()),
		IsResolved: func() bool {
			if name == anyResource {
				return authorizer.AllowsAny(store.Image().ACLIndex(), subject, a.op, a.resource)
			}
			return authorizer.Allows(store.Image().ACLIndex(), subject, a.op, a.on(name))
		},
	}
	r.ExplainDenial(a.op, a.on(name), deny != nil)
	rq.broker.Lockouts.NoteRejection(r)
}
