package sasl

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha512"
	"slices"
	"strings"
	"time"

	"github.com/xdg-go/scram"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// The SCRAM mechanisms, numbered as in requests and metadata records (KIP-554).
const (
	SCRAMSHA256Type int8 = 1
	SCRAMSHA512Type int8 = 2
)

// SCRAMTypes lists the SCRAM mechanisms.
var SCRAMTypes = []int8{SCRAMSHA256Type, SCRAMSHA512Type}

// SCRAMType returns the type of the mechanism SCRAMSHA256 or SCRAMSHA512.
func SCRAMType(mechanism string) int8 {
	if mechanism == SCRAMSHA512 {
		return SCRAMSHA512Type
	}
	return SCRAMSHA256Type
}

// Kafka's bounds for the iteration count of a SCRAM credential.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// saltBytes is the length of the salts that this package generates.
const saltBytes = 24

func scramHash(mechanism int8) scram.HashGeneratorFcn {
	if mechanism == SCRAMSHA512Type {
		return scram.SHA512
	}
	return scram.SHA256
}

func computeHMAC(h scram.HashGeneratorFcn, key []byte, text string) []byte {
	mac := hmac.New(h, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// Upsertion is a user's salted password, as in AlterUserScramCredentials.
type Upsertion = protocol.AlterUserScramCredentialsRequestScramCredentialUpsertion

// NewCredential returns the record that stores a salted password (RFC 5802, section 3). The record cannot be used to
// log in. u.Mechanism must be in SCRAMTypes.
func NewCredential(u *Upsertion) *protocol.UserScramCredentialRecord {
	h := scramHash(u.Mechanism)
	stored := h()
	stored.Write(computeHMAC(h, u.SaltedPassword, "Client Key"))
	return &protocol.UserScramCredentialRecord{
		Name: u.Name, Mechanism: u.Mechanism, Salt: append([]byte{}, u.Salt...), Iterations: u.Iterations,
		StoredKey: stored.Sum(nil), ServerKey: computeHMAC(h, u.SaltedPassword, "Server Key"),
	}
}

// SaltPassword salts a password with a random salt and MinIterations. Like Kafka, it does not apply SASLprep. It fails
// only if package pbkdf2 rejects the parameters, which requires FIPS 140-only mode.
func SaltPassword(user, password string, mechanism int8) (Upsertion, error) {
	salt := make([]byte, saltBytes)
	_, _ = rand.Read(salt) // never fails
	return saltPassword(user, password, mechanism, salt)
}

func saltPassword(user, password string, mechanism int8, salt []byte) (Upsertion, error) {
	h := scramHash(mechanism)
	salted, err := pbkdf2.Key(h, password, salt, MinIterations, h().Size())
	return Upsertion{Name: user, Mechanism: mechanism, Iterations: MinIterations, Salt: salt, SaltedPassword: salted}, err
}

// scramExchange implements SCRAM (RFC 5802) for users and for delegation tokens (KIP-48).
type scramExchange struct {
	mechanism int8
	tokens    *Tokens
	now       func() time.Time

	conversation *scram.ServerConversation // nil before the first message
	// withoutAuthzID is the same conversation for a client that sends an authorization ID but omits it from the
	// channel binding, as franz-go does and Kafka allows. It is nil if there is no authorization ID.
	withoutAuthzID *scram.ServerConversation

	tokenAuth bool
	nonce     string // the client's and the server's, concatenated
	storedKey []byte // of the credential in the first challenge
}

// maxSCRAMBytes limits a SCRAM message, which holds little more than a name and a nonce.
const maxSCRAMBytes = 8 << 10

func (x *scramExchange) Next(_ context.Context, creds Credentials, message []byte) Step {
	switch {
	case len(message) > maxSCRAMBytes:
		return reject("", "message too large", "")
	case x.conversation == nil:
		return x.challenge(creds, string(message))
	}
	return x.verify(creds, string(message))
}

// challenge processes the client-first message.
func (x *scramExchange) challenge(creds Credentials, message string) Step {
	fields := strings.Split(message, ",")
	x.tokenAuth = slices.ContainsFunc(fields[min(4, len(fields)):], func(extension string) bool {
		return strings.EqualFold(extension, "tokenauth=true")
	})
	server, _ := scramHash(x.mechanism).NewServer(func(name string) (scram.StoredCredentials, error) { // never fails
		c, err := x.findCredential(creds, name)
		if err != nil {
			return scram.StoredCredentials{}, err
		}
		x.storedKey = c.StoredKey
		return scram.StoredCredentials{
			KeyFactors: scram.KeyFactors{Salt: string(c.Salt), Iters: int(c.Iterations)},
			StoredKey:  c.StoredKey, ServerKey: c.ServerKey,
		}, nil
	})
	serverNonce := rand.Text()
	x.conversation = server.WithNonceGenerator(func() string { return serverNonce }).NewConversation()
	challenge, err := x.conversation.Step(message)
	user := x.conversation.Username()
	if err != nil { // the library's errors quote the message
		return reject(user, "malformed client-first message", "")
	}
	if id := x.conversation.AuthzID(); id != "" {
		if id != user {
			return rejectAuthorizationID(user)
		}
		x.withoutAuthzID = server.NewConversation()
		_, _ = x.withoutAuthzID.Step("n,," + strings.Join(fields[2:], ",")) // verify detects a failure
	}
	x.nonce, _, _ = strings.Cut(strings.TrimPrefix(challenge, "r="), ",")
	return Step{Challenge: []byte(challenge)}
}

// findCredential returns the credential of a user or token, or a decoy if there is none.
func (x *scramExchange) findCredential(creds Credentials, name string) (*protocol.UserScramCredentialRecord, error) {
	if x.tokenAuth && x.tokens != nil {
		return x.tokens.findCredential(creds, name, x.mechanism)
	}
	decoy := newDecoy(creds, name, x.mechanism) // also for a known user, so that both take the same time
	if c := creds.SCRAMCredential(name, x.mechanism); c != nil && !x.tokenAuth {
		return c, nil
	}
	return decoy, nil
}

// newDecoy returns a credential that no proof matches, so that an unknown user fails like a wrong password. Like a
// real salt, its salt is the same on every broker and after a restart. It is derived from the cluster ID, which only
// authenticated clients receive, and has the format of an existing salt.
func newDecoy(creds Credentials, name string, mechanism int8) *protocol.UserScramCredentialRecord {
	salt := computeHMAC(sha512.New, []byte(creds.ClusterID()), string(rune(mechanism))+name)
	decoy := &protocol.UserScramCredentialRecord{Salt: salt[:saltBytes], Iterations: MinIterations}
	for c := range creds.SCRAMCredentials() {
		decoy.Salt, decoy.Iterations = salt[:min(len(c.Salt), len(salt))], c.Iterations
		const base36 = "0123456789abcdefghijklmnopqrstuvwxyz" // the Java client's salts
		if strings.Trim(string(c.Salt), base36) == "" {
			for i, b := range salt {
				salt[i] = base36[int(b)%len(base36)]
			}
		}
		break
	}
	return decoy
}

// repeatedNonce describes a bug that violates RFC 5802. Kafka rejects it too, without naming the cause.
const repeatedNonce = "the client repeated its nonce, as librdkafka does before version 2.6.1: upgrade the client"

// verify processes the client-final message. It reads the credential again, because it may have been revoked since
// the challenge.
func (x *scramExchange) verify(creds Credentials, message string) Step {
	name := x.conversation.Username()
	if x.withoutAuthzID != nil && strings.HasPrefix(message, "c=biws,") { // the base64 encoding of "n,,"
		x.conversation = x.withoutAuthzID
	}
	signature, err := x.conversation.Step(message)
	if fields := strings.Split(message, ","); len(fields) > 1 && fields[1] != "r="+x.nonce {
		if strings.HasSuffix(fields[1], x.nonce) {
			return reject(name, repeatedNonce, "Authentication failed: "+repeatedNonce)
		}
		return reject(name, "wrong nonce", "")
	}
	proven := err == nil && x.conversation.Valid()
	if x.tokenAuth {
		return x.verifyToken(creds.DelegationToken(name), proven, signature)
	}
	c := creds.SCRAMCredential(name, x.mechanism)
	switch {
	case c == nil:
		return reject(name, "unknown user, or no credential for this mechanism", "")
	case !proven || !hmac.Equal(c.StoredKey, x.storedKey):
		return reject(name, "wrong password", "")
	}
	return Step{Challenge: []byte(signature), Identity: &Identity{Principal: userPrincipal(name), Credential: userCredential(c)}}
}

func (x *scramExchange) verifyToken(t *protocol.DelegationTokenRecord, proven bool, signature string) Step {
	id := x.conversation.Username()
	switch {
	case x.tokens == nil:
		return reject(id, "delegation tokens are disabled", "")
	case t == nil:
		return reject(id, "unknown delegation token", "")
	case !proven:
		return reject(id, "wrong delegation token HMAC", "")
	case TokenExpired(t, x.now()):
		return reject(id, "expired delegation token", "")
	}
	return Step{Challenge: []byte(signature), Identity: x.tokens.identify(t)}
}
