package kerberos

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/types"
	"golang.org/x/sync/singleflight"
)

// InitiatorOptions configures an Initiator. At least one of UseTicketCache and UseKeytab must be set. With both, the keytab is used
// only while the ticket cache is unusable, as in Java.
type InitiatorOptions struct {
	UseTicketCache bool
	TicketCache    string // the name of a file that kinit wrote; "" selects KRB5CCNAME, or else the user's default cache
	UseKeytab      bool
	Keytab         string // path of the file with the principal's keys; "" selects default_keytab_name of krb5.conf
	// Principal is the client's principal. With only a ticket cache it is optional, and must be the owner of the cache.
	Principal   string
	ServiceName string // the first component of the brokers' principals, such as "kafka"
	ConfigFile  string // path of krb5.conf; "" selects KRB5_CONFIG or DefaultConfigFile
}

// Initiator logs a client in to brokers. It reads its files again whenever it needs a new ticket, so it uses a renewed keytab or
// ticket cache without a restart. It is safe for concurrent use, and needs no closing.
type Initiator struct {
	options  InitiatorOptions
	requests singleflight.Group // by the broker's host

	mu      sync.Mutex
	tickets map[string]ticketRequest // by the broker's host
}

// ticketRequest is the outcome of the last request for a broker's ticket.
type ticketRequest struct {
	ticket   credential // if the request failed, the previous ticket, which may be missing or expired
	err      error
	repeatAt time.Time
}

const (
	// ticketReuse limits how long a ticket is used while the KDC can issue a new one. A broker rejects an older ticket if its
	// keytab has been replaced meanwhile.
	ticketReuse = time.Minute
	// failureBackoff is the time between failed requests. Failed logins can lock an account at the KDC.
	failureBackoff = 10 * time.Second
	// kdcWait is how long a login waits for the KDC before it uses the previous ticket or fails. A broker does not wait long
	// for a client that has begun to log in.
	kdcWait = 3 * time.Second
)

// NewInitiator checks that the files exist and have credentials. It does not contact the KDC.
func NewInitiator(options InitiatorOptions) (*Initiator, error) {
	if _, err := readClientFiles(options); err != nil {
		return nil, err
	}
	return &Initiator{options: options, tickets: make(map[string]ticketRequest)}, nil
}

// ClientLogin is the client's side of one login.
type ClientLogin struct{ context securityContext }

// TicketError reports that a client has no ticket for a broker, because its files are unusable, or because the KDC has rejected the
// request or is unreachable. An Initiator returns the same error until failureBackoff has passed.
type TicketError struct{ error }

// ErrKDCPending reports that a request to the KDC is still in progress. A later login uses the result of that request.
var ErrKDCPending = errors.New("no Kerberos KDC has responded yet: check the KDCs in krb5.conf")

// Begin starts a login to the broker on a host, and returns the client's first message. It fails with a TicketError or ErrKDCPending.
func (i *Initiator) Begin(ctx context.Context, host string) (*ClientLogin, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, kdcWait)
	defer cancel()
	var isPending bool
	select {
	case <-i.requests.DoChan(host, func() (any, error) { i.refreshTicket(host); return nil, nil }):
	case <-ctx.Done():
		isPending = true
	}
	switch last := i.lastRequest(host); {
	case last.ticket.isValid():
		return beginLogin(last.ticket)
	case isPending:
		return nil, nil, ErrKDCPending
	case last.err != nil:
		return nil, nil, TicketError{last.err}
	}
	return nil, nil, TicketError{errors.New("the new Kerberos ticket has already expired: check this host's clock")}
}

func (i *Initiator) lastRequest(host string) ticketRequest {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.tickets[host]
}

// refreshTicket requests a ticket for the broker on a host, unless the last request is recent.
func (i *Initiator) refreshTicket(host string) {
	last := i.lastRequest(host)
	if time.Now().Before(last.repeatAt) {
		return
	}
	ticket, err := getServiceTicket(i.options, host)
	outcome := ticketRequest{ticket: ticket, repeatAt: time.Now().Add(min(ticketReuse, time.Until(ticket.expiry)/2))}
	if err != nil {
		outcome = ticketRequest{ticket: last.ticket, err: err, repeatAt: time.Now().Add(failureBackoff)}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	i.tickets[host] = outcome
}

// beginLogin returns the AP-REQ for a ticket. The request needs no AP-REP: it has a new random subkey, so the broker's signature
// with that subkey already proves that the broker could decrypt the ticket.
func beginLogin(ticket credential) (_ *ClientLogin, token []byte, err error) {
	defer recoverFromMalformed("the Kerberos ticket", &err)
	authenticator, err := types.NewAuthenticator(ticket.client.Realm, ticket.client.nameWithoutRealm())
	if err != nil {
		return nil, nil, err
	}
	authenticator.Cksum = encodeContextFlags(gssapi.ContextFlagInteg | gssapi.ContextFlagConf)
	authenticator.SubKey = types.EncryptionKey{KeyType: ticket.sessionKey.KeyType, KeyValue: make([]byte, len(ticket.sessionKey.KeyValue))}
	rand.Read(authenticator.SubKey.KeyValue)
	message, err := ticket.encodeAPReq(authenticator)
	if err != nil {
		return nil, nil, err
	}
	login := &ClientLogin{securityContext{key: authenticator.SubKey, sequenceNumber: uint32(authenticator.SeqNumber)}}
	return login, encodeContextToken(apReqPrefix, message), nil
}

// Finish verifies the broker's message, and returns the client's last message. It fails if the broker has not proved its identity.
func (l *ClientLogin) Finish(challenge []byte) (_ []byte, err error) {
	defer recoverFromMalformed("the broker's Kerberos token", &err)
	layers, err := l.context.verifySecurityLayers(challenge, sentByAcceptor)
	if err != nil {
		return nil, fmt.Errorf("the broker did not prove its Kerberos identity: %w", err)
	}
	if layers&noSecurityLayer == 0 {
		return nil, errors.New("the broker requires a GSSAPI security layer, which is not supported")
	}
	return l.context.signNoSecurityLayer(sentByInitiator)
}
