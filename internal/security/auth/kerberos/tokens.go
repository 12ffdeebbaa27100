package kerberos

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// A context token carries an AP-REQ or an AP-REP. It is an ASN.1 element with the tag [APPLICATION 0], which contains one of these
// prefixes and then the message (RFC 4121, section 4.1). A prefix is the object identifier of Kerberos 5, followed by a token ID.
const (
	kerberosOID = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02" // 1.2.840.113554.1.2.2
	apReqPrefix = kerberosOID + "\x01\x00"
	apRepPrefix = kerberosOID + "\x02\x00"
)

func encodeContextToken(prefix string, message []byte) []byte {
	return asn1tools.AddASNAppTag(append([]byte(prefix), message...), 0)
}

// decodeContextToken returns the message in a context token. ok is false if the token is malformed or has another prefix.
func decodeContextToken(prefix string, token []byte) (message []byte, ok bool) {
	var element asn1.RawValue
	if _, err := asn1.Unmarshal(token, &element); err != nil || element.Class != asn1.ClassApplication || element.Tag != 0 {
		return nil, false
	}
	return bytes.CutPrefix(element.Bytes, []byte(prefix))
}

// The checksum field of an authenticator holds the length and the hash of the channel bindings, which Kafka does not use, and then
// the context flags (RFC 4121, section 4.1.1).
const (
	channelBindingsSize = 16
	contextFlagsOffset  = 4 + channelBindingsSize
)

func encodeContextFlags(flags uint32) types.Checksum {
	field := make([]byte, contextFlagsOffset)
	binary.LittleEndian.PutUint32(field, channelBindingsSize)
	return types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: binary.LittleEndian.AppendUint32(field, flags)}
}

// decodeContextFlags fails for an authenticator that was made for a protocol other than GSSAPI.
func decodeContextFlags(field types.Checksum) (uint32, error) {
	if field.CksumType != chksumtype.GSSAPI || len(field.Checksum) < contextFlagsOffset+4 {
		return 0, errors.New("the authenticator has no GSSAPI checksum")
	}
	return binary.LittleEndian.Uint32(field.Checksum[contextFlagsOffset:]), nil
}

// The last two messages of a login start with a bit mask of security layers and a buffer size of three bytes (RFC 4752, section
// 3.3). Kafka uses no security layer, because it encrypts with TLS.
const (
	noSecurityLayer      = 0x01
	noSecurityLayerBytes = "\x01\x00\x00\x00"
)

// sender is the side of a login that signs a message.
type sender struct {
	flags    byte // of a wrap token
	keyUsage uint32
}

var (
	sentByInitiator = sender{flags: 0x00, keyUsage: keyusage.GSSAPI_INITIATOR_SEAL}
	sentByAcceptor  = sender{flags: 0x01, keyUsage: keyusage.GSSAPI_ACCEPTOR_SEAL}
)

// securityContext is what both sides share after the AP-REQ.
type securityContext struct {
	key types.EncryptionKey // the authenticator's subkey or, without one, the ticket's session key
	// sequenceNumber is the number of the first signed message in each direction. As in MIT Kerberos and Java, the acceptor uses
	// the number that the initiator has chosen.
	sequenceNumber uint32
}

// signNoSecurityLayer returns the message that offers or selects no security layer, as a wrap token without encryption (RFC 4121,
// section 4.2.6.2).
func (c securityContext) signNoSecurityLayer(from sender) ([]byte, error) {
	algorithm, err := crypto.GetEtype(c.key.KeyType)
	if err != nil {
		return nil, err
	}
	token := gssapi.WrapToken{
		Flags: from.flags, EC: uint16(algorithm.GetHMACBitLength() / 8), SndSeqNum: uint64(c.sequenceNumber),
		Payload: []byte(noSecurityLayerBytes),
	}
	if err := token.SetCheckSum(c.key, from.keyUsage); err != nil {
		return nil, err
	}
	return token.Marshal()
}

// verifySecurityLayers checks the signature of the other side's message, and returns the security layers that the message offers
// or selects. It does not check the sequence number, which Sarama always sets to 0.
func (c securityContext) verifySecurityLayers(message []byte, from sender) (layers byte, err error) {
	var token gssapi.WrapToken
	message = undoRotation(message)
	if err := token.Unmarshal(message, from == sentByAcceptor); err != nil {
		return 0, fmt.Errorf("the message about security layers is malformed: %w", err)
	}
	// The library's error for a wrong signature has the correct signature, so it must not reach a log.
	isValid, _ := token.Verify(c.key, from.keyUsage)
	if token.Flags&sealedFlag != 0 { // RFC 4752 forbids this, but Java accepts it. Decryption checks the signature too.
		token.Payload, err = crypto.DecryptMessage(message[gssapi.HdrLen:], c.key, from.keyUsage)
		isValid = err == nil
	}
	if !isValid || len(token.Payload) < len(noSecurityLayerBytes) {
		return 0, errors.New("the message about security layers has an invalid signature")
	}
	return token.Payload[0], nil
}

// sealedFlag marks a wrap token whose payload is encrypted.
const sealedFlag = 0x02

// undoRotation returns a wrap token whose bytes after the header are in their original order. Windows and macOS rotate those bytes
// to the right, by the count in the header (RFC 4121, section 4.2.5).
func undoRotation(token []byte) []byte {
	const countOffset = 6
	if len(token) <= gssapi.HdrLen {
		return token
	}
	header, body := token[:gssapi.HdrLen], token[gssapi.HdrLen:]
	count := int(binary.BigEndian.Uint16(header[countOffset:])) % len(body)
	return slices.Concat(header, body[count:], body[:count])
}
