package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	kgosasl "github.com/twmb/franz-go/pkg/sasl"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

// scramIterations is the iteration count of new credentials, which is kafka-configs' default and Kafka's minimum.
const scramIterations = 4096

// User is one SCRAM user of `user list --format json`.
type User struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// ListUsers returns the SCRAM users, sorted by name. On success the result is not nil. It fails if the request does,
// such as with kerr.ClusterAuthorizationFailed.
func ListUsers(ctx context.Context, adm Client) ([]User, error) {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, adm.AnyBroker())
	if err != nil {
		return nil, err
	}
	if err := CodeError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	users := []User{}
	for _, r := range resp.Results {
		u := User{User: r.User}
		for _, c := range r.CredentialInfos {
			u.Mechanisms = append(u.Mechanisms, kadm.ScramMechanism(c.Mechanism).String())
		}
		users = append(users, u)
	}
	slices.SortFunc(users, func(a, b User) int { return cmp.Compare(a.User, b.User) })
	return users, nil
}

// CheckUser returns an error unless the user's existence is as given. A user that must not exist is about to be created,
// so its name must also pass CheckNewUserName.
func CheckUser(ctx context.Context, adm Client, user string, exists bool) error {
	if err := CheckNewUserName(user); err != nil && !exists {
		return err
	}
	switch credentials, err := describeUser(ctx, adm, user); {
	case err != nil:
		return err
	case !exists && credentials != nil:
		return fmt.Errorf("user %s already exists: see `jocko user set-password`", user)
	case exists && credentials == nil:
		return fmt.Errorf("user %s does not exist: see `jocko user create`", user)
	}
	return nil
}

// SetUserPassword creates or replaces a user's SCRAM-SHA-256 and SCRAM-SHA-512 credentials. changed reports whether
// either was set, which is possible despite an error. It fails if a request does or the broker rejects a credential.
func SetUserPassword(ctx context.Context, adm Client, user, password string) (changed bool, err error) {
	// Kafka accepts only one change per user in a request.
	for _, mechanism := range orderMechanisms(adm) {
		set := []kadm.UpsertSCRAM{{User: user, Mechanism: mechanism, Iterations: scramIterations, Password: password}}
		if err := alterUser(ctx, adm, user, nil, set); err != nil {
			return changed, err
		}
		changed = true
	}
	return true, nil
}

// SetUserPasswords is like SetUserPassword for several users, whose passwords are given by name. It returns the errors of
// the users that the broker rejects, and fails if a request does.
func SetUserPasswords(ctx context.Context, adm Client, passwords map[string]string) (rejected map[string]error, err error) {
	rejected = make(map[string]error)
	for _, mechanism := range orderMechanisms(adm) {
		var set []kadm.UpsertSCRAM
		for user, password := range passwords {
			set = append(set, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: scramIterations, Password: password})
		}
		altered, err := adm.AlterUserSCRAMs(ctx, nil, set)
		if err != nil {
			return nil, err
		}
		for user, result := range altered {
			rejected[user] = cmp.Or(rejected[user], WithMessage(result.Err, result.ErrMessage))
		}
	}
	return rejected, nil
}

// TryLogin logs in with a password on the listener of adm, and disconnects. It fails with kerr.SaslAuthenticationFailed
// for a wrong password, with kerr.UnsupportedSaslMechanism if the listener lacks the mechanism, and with
// kerr.IllegalSaslState if it has no SASL. Otherwise it fails like Open.
func TryLogin(ctx context.Context, adm Client, mechanism, user, password string) error {
	if own, _ := adm.Wire.OptValue(kgo.SASL).([]kgosasl.Mechanism); len(own) == 0 {
		return kerr.IllegalSaslState
	}
	login, err := clientconfig.NewPasswordMechanism(mechanism, user, password, false)
	if err != nil {
		return err
	}
	dial := adm.Wire.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error)) // includes TLS
	o := Options{Seeds: adm.Wire.OptValue(kgo.SeedBrokers).([]string), Timeout: adm.Timeout(), Name: protocol.PasswordCheckClientID, Version: KafkaRelease}
	c, err := Open(ctx, o, kgo.Dialer(dial), kgo.SASL(login))
	if err == nil {
		c.Close()
	}
	return err
}

// DeleteUser deletes all of a user's SCRAM credentials. It fails if there are none.
func DeleteUser(ctx context.Context, adm Client, user string) error {
	credentials, err := describeExistingUser(ctx, adm, user)
	for _, mechanism := range orderMechanisms(adm) {
		if slices.ContainsFunc(credentials, func(c kadm.CredInfo) bool { return c.Mechanism == mechanism }) {
			err = cmp.Or(err, alterUser(ctx, adm, user, []kadm.DeleteSCRAM{{User: user, Mechanism: mechanism}}, nil))
		}
	}
	return err
}

// orderMechanisms returns the SCRAM mechanisms with the client's own last, because a user who deletes that credential
// can send no further request, and one who changes it cannot reconnect.
func orderMechanisms(adm Client) []kadm.ScramMechanism {
	own, _ := adm.Wire.OptValue(kgo.SASL).([]kgosasl.Mechanism)
	if len(own) > 0 && own[0].Name() == sasl.SCRAMSHA256 {
		return []kadm.ScramMechanism{kadm.ScramSha512, kadm.ScramSha256}
	}
	return []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
}

// LastSuperUserWarning returns the warning to confirm before a user is deleted, if it is the only super user with SCRAM
// credentials. It returns "" otherwise, and if the client cannot read super.users. It fails if a request does.
func LastSuperUserWarning(ctx context.Context, adm Client, user string) (string, error) {
	authorizer, _, err := DescribeAuthorizer(ctx, adm)
	isSuperUser := func(name string) bool {
		return slices.Contains(authorizer.SuperUsers, auth.Principal{Type: "User", Name: name})
	}
	if err != nil || !isSuperUser(user) {
		return "", err
	}
	users, err := ListUsers(ctx, adm)
	if err != nil {
		return "", err
	}
	users = slices.DeleteFunc(users, func(u User) bool { return !isSuperUser(u.User) })
	if len(users) != 1 || users[0].User != user {
		return "", nil
	}
	return user + " is the last super user with SCRAM credentials. Unless another administrator can log in, " +
		"regaining access requires a broker restart.", nil
}

// describeUser returns a user's credentials, or nil if the user does not exist.
func describeUser(ctx context.Context, adm Client, user string) ([]kadm.CredInfo, error) {
	users, err := adm.DescribeUserSCRAMs(ctx, user)
	if u := users[user]; err == nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
		return u.CredInfos, WithMessage(u.Err, u.ErrMessage)
	}
	return nil, err
}

// describeExistingUser is like describeUser, but fails if the user does not exist.
func describeExistingUser(ctx context.Context, adm Client, user string) ([]kadm.CredInfo, error) {
	credentials, err := describeUser(ctx, adm, user)
	if err == nil && credentials == nil {
		err = fmt.Errorf("user %s does not exist: see `jocko user list`", user)
	}
	return credentials, err
}

func alterUser(ctx context.Context, adm Client, user string, remove []kadm.DeleteSCRAM, set []kadm.UpsertSCRAM) error {
	altered, err := adm.AlterUserSCRAMs(ctx, remove, set)
	return cmp.Or(err, WithMessage(altered[user].Err, altered[user].ErrMessage))
}
