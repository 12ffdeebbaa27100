package sasl

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// plainUsers holds the users of PLAIN (RFC 4616) on a listener.
type plainUsers struct {
	// digests has the passwords of the login module's users. Comparing digests takes the same time for any length.
	digests map[string][sha256.Size]byte
	// scramTypes selects the SCRAM credentials that all other users are checked against. It may be empty.
	scramTypes []int8
	passwords  *Passwords
}

// newPlainUsers returns the users that a login module's user_NAME options define and, if enabled, the SCRAM users.
func newPlainUsers(cfg config.Scoped, options map[string]string, passwords *Passwords) (*plainUsers, error) {
	users := &plainUsers{digests: make(map[string][sha256.Size]byte), passwords: passwords}
	for option, password := range options {
		if name, ok := strings.CutPrefix(option, "user_"); ok {
			users.digests[name] = sha256.Sum256([]byte(password))
		}
	}
	// A credential whose mechanism the listener has disabled may have an old password.
	var enabled []int8
	for _, name := range config.SASLEnabledMechanisms.In(cfg) {
		switch name {
		case SCRAMSHA256:
			enabled = append(enabled, SCRAMSHA256Type)
		case SCRAMSHA512:
			enabled = append(enabled, SCRAMSHA512Type)
		}
	}
	switch mode := config.PlainSCRAMUsersEnable.In(cfg); {
	case mode == "true" && len(enabled) == 0:
		users.scramTypes = SCRAMTypes
	case mode == "true", mode == "auto" && len(users.digests) == 0:
		users.scramTypes = enabled
	}
	if len(users.digests) == 0 && len(users.scramTypes) == 0 {
		return nil, fmt.Errorf(`PLAIN is enabled but has no users: set the key to %s required user_NAME="PASSWORD"; `+
			"or set %s=true", PlainLoginModule, config.PlainSCRAMUsersEnable.Name)
	}
	return users, nil
}

func (users *plainUsers) addSCRAMTypes(types ...int8) {
	for _, t := range types {
		if !slices.Contains(users.scramTypes, t) {
			users.scramTypes = append(users.scramTypes, t)
		}
	}
}

// verify returns the credential that a password matches, or else the reason why it is rejected. A user of the login
// module has only that password, and the zero Credential.
func (users *plainUsers) verify(ctx context.Context, creds Credentials, attempt passwordAttempt,
) (_ Credential, reason string) {
	want, isStatic := users.digests[attempt.user]
	got := sha256.Sum256([]byte(attempt.password))
	if subtle.ConstantTimeCompare(got[:], want[:]) == 1 && isStatic {
		return Credential{}, ""
	}
	if len(users.scramTypes) > 0 {
		// A static user's failure takes the same work as any other, so that it does not reveal the user.
		attempt.isDecoy = isStatic
		matched, err := users.passwords.verify(ctx, creds, users.scramTypes, attempt)
		if err != nil {
			return Credential{}, "password was not checked: " + err.Error()
		}
		if matched != nil {
			return userCredential(matched), ""
		}
	}
	if isStatic || slices.ContainsFunc(users.scramTypes, func(t int8) bool { return creds.SCRAMCredential(attempt.user, t) != nil }) {
		return Credential{}, "wrong password"
	}
	return Credential{}, "unknown user"
}

// plainExchange is one login with PLAIN.
type plainExchange struct {
	users *plainUsers
	peer  netip.Addr
}

func (x plainExchange) Next(ctx context.Context, creds Credentials, message []byte) Step {
	if len(x.users.scramTypes) > 0 && len(message) > maxSCRAMBytes { // it may wait in a queue
		return reject("", "message too large", "")
	}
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
	credential, reason := x.users.verify(ctx, creds, passwordAttempt{user: user, password: string(password), peer: x.peer})
	switch {
	case reason != "":
		return reject(user, reason, "Authentication failed: Invalid username or password")
	case authzID != "" && authzID != user:
		return rejectAuthorizationID(user)
	}
	return Step{Identity: &Identity{Principal: userPrincipal(user), Credential: credential}}
}
