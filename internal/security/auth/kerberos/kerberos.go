// Package kerberos implements both sides of the SASL mechanism GSSAPI (RFC 4752) for Kerberos 5 (RFC 4120, RFC 4121), without a
// security layer. The library gokrb5 supplies the cryptography, and the formats of messages and files (decision 0084).
//
// The main types are Acceptor, for a broker, and Initiator, for a client. A login consists of these messages:
//
//  1. The client sends an AP-REQ, which has a ticket for the broker and an authenticator.
//  2. If the client requests mutual authentication, the broker sends an AP-REP, and the client sends an empty message.
//  3. The broker offers its security layers in a signed message.
//  4. The client selects a security layer in a signed message.
//
// Invariants:
//
//   - The identity of a client comes only from the encrypted part of its ticket.
//   - An Acceptor never contacts a KDC.
//   - The library panics on some malformed input, so every function that passes it a message or a file converts a panic into an error.
//   - An error never contains a key.
package kerberos

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Principal is the name of a Kerberos user or service, such as alice@EXAMPLE.COM or kafka/host@EXAMPLE.COM.
type Principal struct {
	Components []string // the parts between the slashes
	Realm      string
}

// parsePrincipal parses the usual notation of a principal. It fails if the realm is missing and defaultRealm is "".
func parsePrincipal(text, defaultRealm string) (Principal, error) {
	name, realm, hasRealm := strings.Cut(text, "@")
	if !hasRealm {
		realm = defaultRealm
	}
	if realm == "" {
		return Principal{}, fmt.Errorf("the principal %s has no realm, and krb5.conf sets no default_realm: write it as %s@REALM", text, name)
	}
	return Principal{strings.Split(name, "/"), realm}, nil
}

// String returns the usual notation of the principal.
func (p Principal) String() string { return strings.Join(p.Components, "/") + "@" + p.Realm }

func (p Principal) equal(other Principal) bool {
	return p.Realm == other.Realm && slices.Equal(p.Components, other.Components)
}

// equalFold ignores letter case, as Active Directory does.
func (p Principal) equalFold(other Principal) bool {
	return strings.EqualFold(p.Realm, other.Realm) && slices.EqualFunc(p.Components, other.Components, strings.EqualFold)
}

// ticketGrantingService returns the principal of the tickets that the realm issuer issues for the KDC of realm.
func ticketGrantingService(realm, issuer string) Principal {
	return Principal{[]string{"krbtgt", realm}, issuer}
}

func (p Principal) isTicketGrantingService() bool {
	return len(p.Components) == 2 && p.Components[0] == "krbtgt"
}

// nameWithoutRealm returns the components in the library's form.
func (p Principal) nameWithoutRealm() types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: p.Components}
}

// recoverFromMalformed must be deferred. It turns a panic into the error "WHAT is malformed".
func recoverFromMalformed(what string, err *error) {
	if recover() != nil {
		*err = fmt.Errorf("%s is malformed", what)
	}
}
