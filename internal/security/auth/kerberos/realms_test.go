package kerberos

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/iana/adtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

const capaths = `[capaths]
USERS.ORG = {
  EXAMPLE.COM = HUB.NET
  EXAMPLE.COM = GATE.NET
  HUB.NET = FIRST.NET
  FIRST.NET = .
}
NEAR.ORG = {
  EXAMPLE.COM = .
}
LOOP.ORG = {
  EXAMPLE.COM = A B
  A = B
}`

func TestRealmsBetween(t *testing.T) {
	config := newBroker(t, capaths).config
	for from, want := range map[string]string{
		"EXAMPLE.COM": "", "A.EXAMPLE.COM": "", "COM": "", "B.A.EXAMPLE.COM": "A.EXAMPLE.COM", "A.PARTNER.COM": "PARTNER.COM COM",
		"A.B.ORG": "B.ORG ORG COM", "USERS.ORG": "FIRST.NET HUB.NET GATE.NET", "NEAR.ORG": "", "LOOP.ORG": "A B",
	} {
		if got := strings.Join(config.findRealmsBetween(from, "EXAMPLE.COM"), " "); got != want {
			t.Errorf("from %s: got %q, want %q", from, got, want)
		}
	}
}

// withPAC adds a PAC that has buffers of the given types.
func withPAC(bufferTypes ...uint64) func(*messages.EncTicketPart) {
	pac := binary.LittleEndian.AppendUint64(nil, uint64(len(bufferTypes)))
	for _, bufferType := range bufferTypes {
		pac = append(binary.LittleEndian.AppendUint64(pac, bufferType), make([]byte, 8)...)
	}
	return func(ticket *messages.EncTicketPart) {
		entries := must(asn1.Marshal(types.AuthorizationData{{ADType: adtype.ADWin2KPAC, ADData: pac}}))
		ticket.AuthorizationData = types.AuthorizationData{{ADType: adtype.ADIfRelevant, ADData: entries}}
	}
}

func TestTransitedRealms(t *testing.T) {
	b := newBroker(t, capaths)
	unchecked := func(*messages.EncTicketPart) {}
	checked := func(ticket *messages.EncTicketPart) { types.SetFlag(&ticket.Flags, flags.TransitedPolicyChecked) }
	for _, c := range []struct {
		name, clientRealm, transited string
		issue                        func(*messages.EncTicketPart)
		rejectedRealm                string
	}{
		{"direct trust", "OTHER.ORG", "", unchecked, ""},
		{"checked by the KDC", "OTHER.ORG", "ANY.NET", checked, ""},
		{"Active Directory", "TREE.ORG", "ROOT.LOCAL", withPAC(10, 1), ""},
		{"hierarchy", "B.A.PARTNER.COM", "PARTNER.COM,A.\x00", unchecked, ""},
		{"abbreviated hierarchy", "A.PARTNER.COM", ",", unchecked, ""},
		{"configured path", "USERS.ORG", "HUB.NET, GATE.NET", unchecked, ""},
		{"no path", "OTHER.ORG", "ANY.NET", unchecked, "ANY.NET"},
		{"PAC of MIT Kerberos", "OTHER.ORG", "ANY.NET", withPAC(10, 6, 7), "ANY.NET"},
		{"beside the configured path", "USERS.ORG", "HUB.NET,EVIL.", unchecked, "EVIL.HUB.NET"},
		{"hierarchy instead of the configured path", "USERS.ORG", ",", unchecked, "ORG"},
		{"a partner vouches for our own user", "EXAMPLE.COM", "PARTNER.COM", unchecked, "PARTNER.COM"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := b.newAttempt()
			a.ticket.CRealm, a.authenticator.CRealm = c.clientRealm, c.clientRealm
			a.ticket.Transited = messages.TransitedEncoding{TRType: 1, Contents: []byte(c.transited)}
			c.issue(&a.ticket.EncTicketPart)
			_, _, err := b.NewLogin().Next(b.encode(a))
			if c.rejectedRealm != "" {
				expectError(t, err, `through the realm "`+c.rejectedRealm+`"`)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}
