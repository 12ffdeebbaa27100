package sasl

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"
	"iter"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// Tokens derives the secrets of delegation tokens (KIP-48) from delegation.token.secret.key. The metadata log holds
// only token IDs. It is safe for concurrent use.
type Tokens struct {
	// HasKerberosOwners must be set, before the first login, if users can log in with Kerberos. A token does not record how its owner has
	// logged in, so a DENY then ignores the letter case of every token's owner.
	HasKerberosOwners bool

	key []byte

	mu          sync.Mutex // held during key derivation, which limits it to one core
	credentials map[tokenMechanism]*protocol.UserScramCredentialRecord
	pruneAt     int // size of credentials at which removed tokens are dropped
}

type tokenMechanism struct {
	id        string
	mechanism int8
}

// NewTokens returns the Tokens for a secret key, or nil if the key is empty.
func NewTokens(key string) *Tokens {
	if key == "" {
		return nil
	}
	return &Tokens{key: []byte(key), credentials: make(map[tokenMechanism]*protocol.UserScramCredentialRecord)}
}

// HMAC returns a token's secret. Its base64 encoding is the token's SCRAM password.
func (t *Tokens) HMAC(id string) []byte { return computeHMAC(sha512.New, t.key, id) }

// FindID returns the ID of the token with the given secret, or "". It takes time linear in the number of tokens.
func (t *Tokens) FindID(tokens iter.Seq[*protocol.DelegationTokenRecord], secret []byte) string {
	for token := range tokens {
		if hmac.Equal(t.HMAC(token.TokenId), secret) {
			return token.TokenId
		}
	}
	return ""
}

// identify returns the identity of a client that has proved that it holds a token.
func (t *Tokens) identify(token *protocol.DelegationTokenRecord) *Identity {
	return &Identity{
		Principal: auth.ParsePrincipal(token.Owner), Groups: token.Groups, DenyIgnoresCase: t.HasKerberosOwners,
		TokenID: token.TokenId, Expires: time.UnixMilli(token.ExpirationTimestamp), Credential: tokenCredential(token),
	}
}

// TokenExpired reports whether a token has expired.
func TokenExpired(t *protocol.DelegationTokenRecord, now time.Time) bool {
	return min(t.ExpirationTimestamp, t.MaxTimestamp) < now.UnixMilli()
}

// findCredential returns a token's SCRAM credential. For an unknown token it has a salt but no keys.
func (t *Tokens) findCredential(creds Credentials, id string, mechanism int8) (*protocol.UserScramCredentialRecord, error) {
	// The client chooses id, so a prefix that no token ID contains separates the HMAC inputs. Otherwise the salt could
	// reveal part of a token's secret.
	salt := t.HMAC("\x00salt" + string(rune(mechanism)) + id)[:saltBytes]
	if creds.DelegationToken(id) == nil {
		return &protocol.UserScramCredentialRecord{Salt: salt, Iterations: MinIterations}, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	key := tokenMechanism{id, mechanism}
	if c := t.credentials[key]; c != nil {
		return c, nil
	}
	if len(t.credentials) >= t.pruneAt {
		for cached := range t.credentials {
			if creds.DelegationToken(cached.id) == nil {
				delete(t.credentials, cached)
			}
		}
		t.pruneAt = 2 * len(t.credentials)
	}
	u, err := saltPassword(id, base64.StdEncoding.EncodeToString(t.HMAC(id)), mechanism, salt)
	if err != nil {
		return nil, err
	}
	t.credentials[key] = NewCredential(&u)
	return t.credentials[key], nil
}
