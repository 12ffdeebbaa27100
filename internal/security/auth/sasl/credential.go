package sasl

import "github.com/travisjeffery/jocko/internal/protocol"

// Credential identifies the version of a SCRAM credential or delegation token that a client proved. It is comparable.
// The zero value stands for a credential that is not in the cluster metadata, such as an OAuth token or a password in a
// JAAS config, and is never revoked.
type Credential struct {
	user      string
	mechanism int8
	storedKey string

	tokenID  string
	expiryMs int64 // of the token at the login
}

func userCredential(c *protocol.UserScramCredentialRecord) Credential {
	return Credential{user: c.Name, mechanism: c.Mechanism, storedKey: string(c.StoredKey)}
}

func tokenCredential(t *protocol.DelegationTokenRecord) Credential {
	return Credential{tokenID: t.TokenId, expiryMs: t.ExpirationTimestamp}
}

// IsSCRAMUser reports whether c is the credential of a SCRAM user, who may have proved it with PLAIN.
func (c Credential) IsSCRAMUser() bool { return c.user != "" }

// IsRevoked reports whether the sessions that proved the credential must end. As in Kafka, they outlast a change of
// password, so wasDeleted must tell that from a user who was deleted and created again.
func (c Credential) IsRevoked(creds Credentials, wasDeleted func(user string, mechanism int8) bool) bool {
	return c.IsStale(creds) && (!c.IsSCRAMUser() || wasDeleted(c.user, c.mechanism))
}

// IsStale reports whether the credential has been deleted or replaced, or is a token that now expires earlier than it did.
func (c Credential) IsStale(creds Credentials) bool {
	switch {
	case c.tokenID != "":
		t := creds.DelegationToken(c.tokenID)
		return t == nil || t.ExpirationTimestamp < c.expiryMs
	case c.IsSCRAMUser():
		current := creds.SCRAMCredential(c.user, c.mechanism)
		return current == nil || string(current.StoredKey) != c.storedKey
	}
	return false
}
