package sasl

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strings"
)

// plainUsers implements PLAIN (RFC 4616). It maps user names to password digests, whose comparison takes the same
// time for passwords of any length.
type plainUsers map[string][sha256.Size]byte

// newPlainUsers returns the users that a login module's user_NAME options define.
func newPlainUsers(options map[string]string) (plainUsers, error) {
	users := make(plainUsers)
	for option, password := range options {
		if name, ok := strings.CutPrefix(option, "user_"); ok {
			users[name] = sha256.Sum256([]byte(password))
		}
	}
	if len(users) == 0 {
		return nil, errors.New("PLAIN is enabled but has no users: set the key to " + PlainLoginModule +
			` required user_NAME="PASSWORD";`)
	}
	return users, nil
}

func (users plainUsers) Next(_ context.Context, _ Credentials, message []byte) Step {
	separator := []byte{0}
	if n := bytes.Count(message, separator) + 1; n != 3 {
		return reject("", "malformed message",
			fmt.Sprintf("Invalid SASL/PLAIN response: expected 3 tokens, got %d", min(n, 4)))
	}
	fields := bytes.Split(message, separator)
	authzID, user, password := string(fields[0]), string(fields[1]), fields[2]
	switch {
	case user == "":
		return reject("", "empty user name", "Authentication failed: username not specified")
	case len(password) == 0:
		return reject(user, "empty password", "Authentication failed: password not specified")
	}
	want, known := users[user]
	got := sha256.Sum256(password)
	matches := subtle.ConstantTimeCompare(got[:], want[:]) == 1
	const invalid = "Authentication failed: Invalid username or password"
	switch {
	case !known:
		return reject(user, "unknown user", invalid)
	case !matches:
		return reject(user, "wrong password", invalid)
	case authzID != "" && authzID != user:
		return rejectAuthorizationID(user)
	}
	return Step{Identity: &Identity{Principal: userPrincipal(user)}}
}
