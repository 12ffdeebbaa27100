package kerberos

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// kdcClient requests tickets for one principal.
type kdcClient struct {
	kdcTransport
	client Principal
}

// requestedLifetime is the default of kinit. A KDC shortens it to its own limit.
const requestedLifetime = 24 * time.Hour

// requestTGT logs in with a result of readKeytab, and returns a ticket-granting ticket (TGT) for the client's own realm (RFC 4120,
// section 3.1). Key versions are ignored, as in kinit and Java, because keytabs for Active Directory often have a wrong version.
func (c *kdcClient) requestTGT(ctx context.Context, keys *keytab.Keytab) (credential, error) {
	newestKeys := make(map[int32]types.EncryptionKey) // by encryption type
	for _, entry := range slices.Backward(keys.Entries) {
		newestKeys[entry.Key.KeyType] = entry.Key
	}
	var inKeytab, others []int32
	for _, id := range c.config.permitted {
		if _, ok := newestKeys[id]; ok {
			inKeytab = append(inKeytab, id)
		} else {
			others = append(others, id)
		}
	}
	// A KDC may need one of the other types for the session key. MIT's KDC encrypts its reply with the first type for which the client has
	// a key, but Samba selects the strongest.
	tgt, err := c.requestTGTWithTypes(ctx, newestKeys, slices.Concat(inKeytab, others))
	if errors.As(err, new(missingKeyError)) {
		retried, retryErr := c.requestTGTWithTypes(ctx, newestKeys, inKeytab)
		if !hasKDCCode(retryErr, errorcode.KDC_ERR_ETYPE_NOSUPP) { // Otherwise the first error names the type that is needed.
			return retried, retryErr
		}
	}
	return tgt, err
}

func (c *kdcClient) requestTGTWithTypes(ctx context.Context, newestKeys map[int32]types.EncryptionKey, requested []int32) (credential, error) {
	request := messages.ASReq{KDCReqFields: newKDCRequest(msgtype.KRB_AS_REQ, ticketGrantingService(c.client.Realm, c.client.Realm))}
	request.ReqBody.CName, request.ReqBody.EType = c.client.nameWithoutRealm(), requested

	var reply messages.ASRep
	err := c.exchange(ctx, c.client.Realm, &request, &reply, nextEndpointDelay)
	if rejection, ok := errors.AsType[kdcError](err); ok && rejection.code == errorcode.KDC_ERR_PREAUTH_REQUIRED {
		if request.PAData, err = encryptTimestamp(rejection.details, newestKeys); err != nil {
			return credential{}, err
		}
		err = c.exchange(ctx, c.client.Realm, &request, &reply, keyProofDelay)
	}
	if err != nil {
		return credential{}, err
	}
	key, ok := newestKeys[reply.EncPart.EType]
	if !ok {
		return credential{}, missingKeyError{reply.EncPart.EType}
	}
	tgt, ok := openReply(&reply.KDCRepFields, request.ReqBody.Nonce, key, keyusage.AS_REP_ENCPART)
	if !ok {
		return credential{}, errWrongKey
	}
	return tgt, nil
}

// encryptTimestamp returns the proof of the client's key that a KDC demands before it issues a TGT (RFC 4120, section 5.2.7.2).
// demand is the data of the KDC's error, which lists the encryption types of the client's keys.
func encryptTimestamp(demand []byte, keys map[int32]types.EncryptionKey) (types.PADataSequence, error) {
	var methods types.PADataSequence
	var offered types.ETypeInfo2
	if methods.Unmarshal(demand) == nil {
		if i := slices.IndexFunc(methods, func(m types.PAData) bool { return m.PADataType == patype.PA_ETYPE_INFO2 }); i >= 0 {
			offered, _ = methods[i].GetETypeInfo2()
		}
	}
	if len(offered) == 0 {
		return nil, errors.New("the KDC demands a kind of preauthentication that is not supported: use kinit instead of a keytab")
	}
	i := slices.IndexFunc(offered, func(o types.ETypeInfo2Entry) bool { return len(keys[o.EType].KeyValue) > 0 })
	if i < 0 {
		return nil, missingKeyError{offered[0].EType}
	}
	timestamp, err := types.GetPAEncTSEncAsnMarshalled()
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(timestamp, keys[offered[i].EType], keyusage.AS_REQ_PA_ENC_TIMESTAMP, 0)
	if err != nil {
		return nil, err
	}
	proof, err := encrypted.Marshal()
	return types.PADataSequence{{PADataType: patype.PA_ENC_TIMESTAMP, PADataValue: proof}}, err
}

// maxRealms limits the realms on the way to a service, which ends a loop of referrals.
const maxRealms = 10

// requestServiceTicket exchanges a TGT for a ticket for a service. It first gets a TGT for the service's realm, through as many
// trusts as necessary. If the KDC of that realm refers the client to yet another realm (RFC 6806), the request follows it.
func (c *kdcClient) requestServiceTicket(ctx context.Context, tgt credential, service Principal) (credential, error) {
	hasReachedRealm := false
	for range maxRealms {
		realm := tgt.service.Components[1]
		hasReachedRealm = hasReachedRealm || realm == service.Realm
		wanted := ticketGrantingService(service.Realm, realm)
		if hasReachedRealm {
			wanted = Principal{service.Components, realm}
		}
		ticket, err := c.requestWithTGT(ctx, tgt, wanted)
		if !hasReachedRealm && hasKDCCode(err, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN) {
			if onPath, ok := c.requestTGTOnPath(ctx, tgt, service.Realm); ok {
				ticket, err = onPath, nil
			}
		}
		if err != nil {
			return credential{}, fmt.Errorf("requesting a Kerberos ticket for %s: %w", wanted, err)
		}
		if !ticket.service.isTicketGrantingService() {
			return ticket, nil
		}
		tgt = ticket
	}
	return credential{}, fmt.Errorf("requesting a Kerberos ticket for %s: the KDCs refer to each other in a loop", service)
}

// requestTGTOnPath is for a KDC that knows no way to the target realm. It returns a TGT for the furthest realm on the client's own path
// that this KDC trusts.
func (c *kdcClient) requestTGTOnPath(ctx context.Context, tgt credential, target string) (_ credential, ok bool) {
	realm := tgt.service.Components[1]
	path := c.config.findRealmsBetween(c.client.Realm, target)
	for _, next := range slices.Backward(path[slices.Index(path, realm)+1:]) {
		if ticket, err := c.requestWithTGT(ctx, tgt, ticketGrantingService(next, realm)); err == nil {
			return ticket, true
		}
	}
	return credential{}, false
}

// requestWithTGT sends one request to the KDC of the service's realm (RFC 4120, section 3.3). The KDC may respond with a TGT for
// another realm instead.
func (c *kdcClient) requestWithTGT(ctx context.Context, tgt credential, service Principal) (credential, error) {
	request := messages.TGSReq{KDCReqFields: newKDCRequest(msgtype.KRB_TGS_REQ, service)}
	request.ReqBody.EType = slices.DeleteFunc(slices.Clone(c.config.permitted), isWeak)
	types.SetFlag(&request.ReqBody.KDCOptions, flags.Canonicalize) // which permits referrals
	proof, err := signRequest(&request.ReqBody, tgt)
	if err != nil {
		return credential{}, err
	}
	request.PAData = types.PADataSequence{{PADataType: patype.PA_TGS_REQ, PADataValue: proof}}
	var reply messages.TGSRep
	if err := c.exchange(ctx, service.Realm, &request, &reply, nextEndpointDelay); err != nil {
		return credential{}, err
	}
	ticket, ok := openReply(&reply.KDCRepFields, request.ReqBody.Nonce, tgt.sessionKey, keyusage.TGS_REP_ENCPART_SESSION_KEY)
	if !ok {
		return credential{}, errors.New("the KDC's reply does not belong to the request")
	}
	return ticket, nil
}

// signRequest returns an AP-REQ with a TGT, whose authenticator has the checksum of a request's body.
func signRequest(body *messages.KDCReqBody, tgt credential) ([]byte, error) {
	encoded, err := body.Marshal()
	if err != nil {
		return nil, err
	}
	algorithm, err := crypto.GetEtype(tgt.sessionKey.KeyType)
	if err != nil {
		return nil, err
	}
	checksum, err := algorithm.GetChecksumHash(tgt.sessionKey.KeyValue, encoded, keyusage.TGS_REQ_PA_TGS_REQ_AP_REQ_AUTHENTICATOR_CHKSUM)
	if err != nil {
		return nil, err
	}
	authenticator, err := types.NewAuthenticator(tgt.client.Realm, tgt.client.nameWithoutRealm())
	if err != nil {
		return nil, err
	}
	authenticator.Cksum = types.Checksum{CksumType: algorithm.GetHashID(), Checksum: checksum}
	return tgt.encodeAPReq(authenticator)
}

func newKDCRequest(messageType int, service Principal) messages.KDCReqFields {
	var nonce [4]byte
	rand.Read(nonce[:])
	name := types.PrincipalName{NameType: nametype.KRB_NT_SRV_HST, NameString: service.Components} // MIT's KDC refers only for this type
	if service.isTicketGrantingService() {
		name.NameType = nametype.KRB_NT_SRV_INST
	}
	return messages.KDCReqFields{PVNO: iana.PVNO, MsgType: messageType, ReqBody: messages.KDCReqBody{
		KDCOptions: types.NewKrbFlags(), Realm: service.Realm, SName: name,
		Till:  time.Now().UTC().Add(requestedLifetime),
		Nonce: int(binary.BigEndian.Uint32(nonce[:]) >> 1), // some KDCs read it as a signed number
	}}
}

// exchange sends a request to a KDC of a realm, and decodes the reply. If the KDC rejects the request, the error is a kdcError. For
// firstDelay, see kdcTransport.send.
func (c *kdcClient) exchange(ctx context.Context, realm string, request interface{ Marshal() ([]byte, error) },
	reply interface{ Unmarshal([]byte) error }, firstDelay time.Duration,
) error {
	encoded, err := request.Marshal()
	if err != nil {
		return err
	}
	if encoded, err = c.send(ctx, realm, encoded, firstDelay); err != nil {
		return err
	}
	if rejection, ok := decodeKDCError(encoded); ok {
		return rejection
	}
	if reply.Unmarshal(encoded) != nil {
		return errors.New("the KDC's reply is malformed")
	}
	return nil
}

// openReply returns the ticket in a KDC's reply. ok is false unless the reply is encrypted with the key and has the request's nonce,
// which together prove that the reply comes from the KDC.
func openReply(reply *messages.KDCRepFields, nonce int, key types.EncryptionKey, usage uint32) (_ credential, ok bool) {
	var part messages.EncKDCRepPart
	decrypted, err := crypto.DecryptEncPart(reply.EncPart, key, usage)
	if err != nil || part.Unmarshal(decrypted) != nil || part.Nonce != nonce {
		return credential{}, false
	}
	return credential{
		// The KDC may spell the client's name differently, and an authenticator must have the ticket's spelling.
		client: Principal{reply.CName.NameString, reply.CRealm}, service: Principal{part.SName.NameString, part.SRealm},
		ticket: reply.Ticket, sessionKey: part.Key, expiry: part.EndTime,
	}, true
}
