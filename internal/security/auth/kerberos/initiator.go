package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/errorcode"

	"github.com/travisjeffery/jocko/internal/security/renewal"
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

// Initiator logs a client in to brokers. It keeps its tickets until they near their expiry. It reads its files at every login, so it uses
// a renewed keytab or ticket cache without a restart. It is safe for concurrent use, and needs no closing.
type Initiator struct {
	options    InitiatorOptions
	tgt        renewal.Cache[credential] // the ticket-granting ticket that the keytab has got
	responsive atomic.Pointer[endpoint]  // see kdcTransport

	mu      sync.Mutex
	tickets map[string]*renewal.Cache[credential] // by the broker's host
}

const (
	// ticketTimeout limits all requests to DNS and to KDCs for one ticket.
	ticketTimeout = 15 * time.Second
	// kdcWait is how long a login waits for the KDC before it uses the previous ticket or fails. A broker does not wait long
	// for a client that has begun to log in.
	kdcWait = 3 * time.Second
)

// NewInitiator checks that the files exist and have credentials. It does not contact the KDC.
func NewInitiator(options InitiatorOptions) (*Initiator, error) {
	if _, err := readClientFiles(options); err != nil {
		return nil, err
	}
	return &Initiator{options: options, tickets: make(map[string]*renewal.Cache[credential])}, nil
}

// Begin starts a login to the broker on a host, and returns the client's first message. It fails with a *renewal.Error if there is no
// ticket. A request to the KDC may then still be in progress, and a later login uses its result.
func (i *Initiator) Begin(ctx context.Context, host string) (*ClientLogin, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, kdcWait)
	defer cancel()
	files, err := readClientFiles(i.options)
	ticket, err := i.findTicket(host).Get(ctx, i.newTicketRequest(files, err, host))
	if err != nil {
		return nil, nil, err
	}
	return beginLogin(ticket)
}

// NoteRejection reports that the broker on a host has rejected a login. Its keytab may have been replaced, so its ticket is renewed early.
func (i *Initiator) NoteRejection(host string) { i.findTicket(host).NoteRejection() }

// Renew is renewal.Cache.Renew for the tickets of all brokers.
func (i *Initiator) Renew() (failure *renewal.Error) {
	files, err := readClientFiles(i.options)
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(i.tickets)) {
		failure = cmp.Or(failure, i.tickets[host].Renew(i.newTicketRequest(files, err, host)))
	}
	if files.keys == nil {
		return failure
	}
	return cmp.Or(i.tgt.Renew(i.newTGTRequest(files)), failure)
}

func (i *Initiator) findTicket(host string) *renewal.Cache[credential] {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.tickets[host] == nil {
		i.tickets[host] = new(renewal.Cache[credential])
	}
	return i.tickets[host]
}

// newRequest returns the request for a ticket that get returns.
func newRequest(files clientFiles, get func(context.Context) (credential, error)) renewal.Request[credential] {
	getSafely := func(ctx context.Context) (_ credential, err error) {
		defer recoverFromMalformed("the reply of the Kerberos KDC", &err)
		return get(ctx)
	}
	return renewal.Request[credential]{
		Service: "the Kerberos KDC", Timeout: ticketTimeout, Version: files.version,
		Send: func(ctx context.Context) (credential, time.Time, error) {
			ticket, err := getSafely(ctx)
			if err == nil && !ticket.isValid() {
				err = errors.New("the new Kerberos ticket has already expired: check this host's clock")
			}
			return ticket, ticket.expiry, markRefusal(err)
		},
	}
}

func (i *Initiator) newTGTRequest(files clientFiles) renewal.Request[credential] {
	return newRequest(files, func(ctx context.Context) (credential, error) {
		tgt, err := i.newKDCClient(files).requestTGT(ctx, files.keys)
		if err != nil {
			return credential{}, fmt.Errorf("logging in to Kerberos as %s: %w", files.client, err)
		}
		return tgt, nil
	})
}

// newTicketRequest takes the results of readClientFiles. With unusable files, the request fails, and the previous ticket stays in use.
func (i *Initiator) newTicketRequest(files clientFiles, filesErr error, host string) renewal.Request[credential] {
	return newRequest(files, func(ctx context.Context) (credential, error) {
		if filesErr != nil {
			return credential{}, filesErr
		}
		ticket, isCached := files.cache.find(files.findService(i.options.ServiceName, host))
		if !isCached {
			var err error
			if ticket, err = i.requestTicket(ctx, files, files.findService(i.options.ServiceName, qualifyHost(ctx, host))); err != nil {
				return credential{}, err
			}
		}
		if err := files.config.checkSessionKeyType(ticket.sessionKey.KeyType); err != nil {
			return credential{}, fmt.Errorf("the Kerberos ticket for %s is unusable: %w", ticket.service, err)
		}
		return ticket, nil
	})
}

// requestTicket gets a ticket-granting ticket from the ticket cache or with the keytab, and exchanges it for a service's ticket.
func (i *Initiator) requestTicket(ctx context.Context, files clientFiles, service Principal) (_ credential, err error) {
	tgt, isCached := files.cache.find(ticketGrantingService(files.client.Realm, files.client.Realm))
	switch {
	case isCached:
	case files.keys == nil:
		return credential{}, fmt.Errorf("the ticket cache %s has no valid ticket-granting ticket: run kinit", files.cache.path)
	default:
		// A service's ticket expires with the TGT, so a TGT that is due for renewal would not extend it.
		if tgt, err = i.tgt.GetRenewed(ctx, i.newTGTRequest(files)); err != nil {
			return credential{}, err
		}
	}
	ticket, err := i.newKDCClient(files).requestServiceTicket(ctx, tgt, service)
	if errors.As(err, new(kdcError)) && !hasKDCCode(err, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN) {
		i.tgt.NoteRejection() // The KDC may have changed its own key, or revoked the TGT.
	}
	return ticket, err
}

func (i *Initiator) newKDCClient(files clientFiles) *kdcClient {
	return &kdcClient{kdcTransport{files.config, &i.responsive}, files.client}
}
