package kerberos

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/types"
)

// ClientLogin is the client's side of one login.
type ClientLogin struct{ context securityContext }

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
