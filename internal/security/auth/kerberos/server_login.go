package kerberos

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// loginState is the message that a ServerLogin expects next.
type loginState int8

const (
	awaitingTicket          loginState = iota // the AP-REQ
	awaitingAcknowledgement                   // the empty response to the AP-REP
	awaitingSecurityLayer                     // the client's selection
	finished                                  // nothing, because the login has succeeded or failed
)

// ServerLogin is the broker's side of one login. It is not safe for concurrent use.
type ServerLogin struct {
	acceptor *Acceptor
	state    loginState
	service  *Principal // the broker, as the client's ticket names it; nil until a ticket has been decoded
	client   *Principal // nil until a ticket has been decrypted
	context  securityContext
}

// NewLogin begins a login.
func (a *Acceptor) NewLogin() *ServerLogin { return &ServerLogin{acceptor: a} }

// Client returns the principal in the client's ticket, or nil if no ticket has been decrypted. The client has proved that it is
// this principal only when Next reports that the login is complete.
func (l *ServerLogin) Client() *Principal { return l.client }

// Service returns the service for which the client claims to have a ticket, or nil if no ticket has been decoded.
func (l *ServerLogin) Service() *Principal { return l.service }

// Next processes a message of the client, which it does not retain. It returns the next message for the client, or reports that the
// login is complete. An error ends the login, and explains the cause for the broker's log.
func (l *ServerLogin) Next(message []byte) (challenge []byte, isComplete bool, err error) {
	defer recoverFromMalformed("the Kerberos token", &err)
	state := l.state
	l.state = finished // unless a case below continues the login
	switch state {
	case awaitingTicket:
		challenge, err = l.acceptRequest(message)
		return challenge, false, err
	case awaitingAcknowledgement:
		if len(message) > 0 {
			return nil, false, errors.New("the client's response to the AP-REP is not empty")
		}
		challenge, err = l.offerSecurityLayer()
		return challenge, false, err
	case awaitingSecurityLayer:
		// The message can also have an authorization ID. As in Kafka, that ID is ignored.
		layer, err := l.context.verifySecurityLayers(message, sentByInitiator)
		if err == nil && layer != noSecurityLayer {
			err = errors.New("the client requires a GSSAPI security layer: use SASL_SSL for encryption instead")
		}
		return nil, err == nil, err
	}
	return nil, false, errors.New("the login has ended")
}

// acceptRequest verifies an AP-REQ (RFC 4120, section 3.2.3), and returns the broker's first message.
func (l *ServerLogin) acceptRequest(token []byte) ([]byte, error) {
	var request messages.APReq
	message, ok := decodeContextToken(apReqPrefix, token)
	if !ok || request.Unmarshal(message) != nil {
		return nil, errors.New("the client's first message is not a Kerberos token with a ticket")
	}
	a := l.acceptor
	l.service = &Principal{request.Ticket.SName.NameString, request.Ticket.Realm}
	if err := a.decryptTicket(&request.Ticket); err != nil {
		return nil, err
	}
	ticket := &request.Ticket.DecryptedEncPart
	l.client = &Principal{ticket.CName.NameString, ticket.CRealm}
	now := a.options.Now()
	if err := a.checkTicket(ticket, now); err != nil {
		return nil, err
	}
	if request.DecryptAuthenticator(ticket.Key) != nil {
		return nil, errors.New("the authenticator is not encrypted with the ticket's session key")
	}
	authenticator := &request.Authenticator
	if err := a.checkAuthenticator(authenticator, *l.client, now); err != nil {
		return nil, err
	}
	contextFlags, err := decodeContextFlags(authenticator.Cksum)
	if err != nil {
		return nil, err
	}
	l.context = securityContext{key: ticket.Key, sequenceNumber: uint32(authenticator.SeqNumber)}
	if len(authenticator.SubKey.KeyValue) > 0 {
		l.context.key = authenticator.SubKey
	}
	if err := a.config.checkSessionKeyType(l.context.key.KeyType); err != nil {
		return nil, fmt.Errorf("the authenticator's subkey is unusable: %w", err)
	}
	if !a.options.Replays.add(request.EncryptedAuthenticator.Cipher, authenticator.CTime.Add(a.config.clockSkew), now) {
		return nil, errors.New("the request is a replay: the broker has already accepted its authenticator")
	}
	if contextFlags&gssapi.ContextFlagMutual != 0 {
		return l.authenticateBroker(authenticator, ticket.Key)
	}
	return l.offerSecurityLayer()
}

// decryptTicket sets the ticket's DecryptedEncPart. It fails unless the ticket is encrypted with one of the service's keys.
//
// As in Java, the name in the ticket only explains a failure. It lies outside the encrypted part, and an account of Active Directory has
// the same keys for all of its names.
func (a *Acceptor) decryptTicket(ticket *messages.Ticket) error {
	err := a.tryKeys(ticket)
	if service := (Principal{ticket.SName.NameString, ticket.Realm}); err != nil && !service.equalFold(a.service) {
		return fmt.Errorf("the ticket is for the service %.256q, and this listener has only the keys of %s (%w)", service, a.service, err)
	}
	return err
}

func (a *Acceptor) tryKeys(ticket *messages.Ticket) error {
	if err := a.config.checkEncryptionType(ticket.EncPart.EType); err != nil {
		return fmt.Errorf("the ticket is unusable: %w", err)
	}
	// Keys of every version are tried, because keytabs for Active Directory often have the right key under a wrong version.
	keys := a.reloadKeys()
	hasType := false
	for _, entry := range keys.Entries {
		if entry.Key.KeyType != ticket.EncPart.EType {
			continue
		}
		hasType = true
		if ticket.Decrypt(entry.Key) == nil {
			return nil
		}
	}
	versions := listKeyVersions(keys)
	switch {
	case !hasType:
		t, _ := findEncryptionType(ticket.EncPart.EType)
		return fmt.Errorf("the ticket is encrypted with %s, but the keytab has no key of that type", t.names[0])
	case !slices.Contains(versions, ticket.EncPart.KVNO):
		return fmt.Errorf("the ticket is encrypted with key version %d, but the keytab has only the versions %v", ticket.EncPart.KVNO, versions)
	}
	return errors.New("no key in the keytab decrypts the ticket: the KDC has another key for this service, or the ticket is forged")
}

// anonymousFlag marks a ticket that names no client (RFC 8062). The library's constant has the number of an earlier draft.
const anonymousFlag = 16

// checkTicket returns an error unless a decrypted ticket is valid now. As in Java, the client addresses in a ticket are ignored.
func (a *Acceptor) checkTicket(ticket *messages.EncTicketPart, now time.Time) error {
	switch skew := a.config.clockSkew; {
	case now.After(ticket.EndTime.Add(skew)):
		return fmt.Errorf("the ticket expired at %s", formatTime(ticket.EndTime))
	case ticket.StartTime.After(now.Add(skew)):
		return fmt.Errorf("the ticket is not valid until %s: check for a clock skew between the KDC and the broker", formatTime(ticket.StartTime))
	case types.IsFlagSet(&ticket.Flags, flags.Invalid):
		return errors.New("the ticket is postdated, and the KDC has not validated it")
	case types.IsFlagSet(&ticket.Flags, anonymousFlag):
		return errors.New("the ticket is anonymous")
	}
	if err := a.config.checkSessionKeyType(ticket.Key.KeyType); err != nil {
		return fmt.Errorf("the ticket's session key is unusable: %w", err)
	}
	return a.checkTransitedRealms(ticket)
}

// checkAuthenticator returns an error unless a decrypted authenticator is recent, and names the client of the ticket.
func (a *Acceptor) checkAuthenticator(authenticator *types.Authenticator, client Principal, now time.Time) error {
	if claimed := (Principal{authenticator.CName.NameString, authenticator.CRealm}); !claimed.equal(client) {
		return fmt.Errorf("the client claims to be %.256q, which is not the principal in its ticket", claimed)
	}
	switch skew := authenticator.CTime.Sub(now); {
	case skew > a.config.clockSkew:
		return fmt.Errorf("the clock skew exceeds %s: the client's clock is %s ahead of the broker's", a.config.clockSkew, skew.Round(time.Second))
	case skew < -a.config.clockSkew:
		return fmt.Errorf("the clock skew exceeds %s: the client's clock is %s behind the broker's", a.config.clockSkew, skew.Abs().Round(time.Second))
	}
	return nil
}

// authenticateBroker returns an AP-REP, which proves that the broker could decrypt the ticket (RFC 4120, section 5.5.2). The library
// can only decode this message.
func (l *ServerLogin) authenticateBroker(authenticator *types.Authenticator, sessionKey types.EncryptionKey) ([]byte, error) {
	part, err := asn1.Marshal(messages.EncAPRepPart{
		CTime: authenticator.CTime, Cusec: authenticator.Cusec, SequenceNumber: int64(l.context.sequenceNumber),
	})
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), sessionKey, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	reply, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: encrypted})
	if err != nil {
		return nil, err
	}
	l.state = awaitingAcknowledgement
	return encodeContextToken(apRepPrefix, asn1tools.AddASNAppTag(reply, asnAppTag.APREP)), nil
}

func (l *ServerLogin) offerSecurityLayer() ([]byte, error) {
	offer, err := l.context.signNoSecurityLayer(sentByAcceptor)
	if err == nil {
		l.state = awaitingSecurityLayer
	}
	return offer, err
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
