package declared

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

var anyACL = acl.Filter{Type: acl.Any, Pattern: acl.Any, Operation: acl.Any, Permission: acl.Any}

// addACLs plans the creation of the missing ACLs.
func (p *Plan) addACLs(ctx context.Context, acls []acl.ACL) error {
	if len(acls) == 0 {
		return nil
	}
	existing, err := client.DescribeACLs(ctx, p.adm, anyACL)
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(acls), func(a acl.ACL) bool {
		_, found := slices.BinarySearchFunc(existing, a, acl.Compare)
		return found || !p.includes(aclSetting(a))
	})
	describe := func(a acl.ACL) Change {
		return Change{Action: Create, Kind: "acl", Name: a.String(), fields: []string{existenceField}}
	}
	addBatches(p, missing, maxBatchRecords, describe, func(ctx context.Context, acls []acl.ACL, validateOnly bool) (map[string]error, error) {
		if validateOnly {
			return nil, client.CheckCreateACLs(ctx, p.adm, acls)
		}
		_, err := client.CreateACLs(ctx, p.adm, acls)
		return nil, err // so that no ALLOW of a later batch follows a rejected DENY
	})
	return nil
}

// addQuotas plans the changes of the quotas that have another value or none.
func (p *Plan) addQuotas(ctx context.Context, entries []kadm.AlterClientQuotaEntry) error {
	if len(entries) == 0 {
		return nil
	}
	described, err := p.adm.DescribeClientQuotas(ctx, false, nil)
	if err != nil {
		return err
	}
	existing := make(map[string]map[string]string)
	for _, q := range described {
		existing[describeEntity(q.Entity)] = formatLimits(q.Values)
	}
	var changed []kadm.AlterClientQuotaEntry
	for _, e := range entries {
		e.Ops = slices.DeleteFunc(slices.Clone(e.Ops), func(op kadm.AlterClientQuotaOp) bool {
			return existing[describeEntity(e.Entity)][op.Key] == formatFloat(op.Value) || !p.includes(quotaSetting(e, op.Key))
		})
		if len(e.Ops) > 0 {
			changed = append(changed, e)
		}
	}
	addBatches(p, changed, batchSize, func(e kadm.AlterClientQuotaEntry) Change {
		limits := make(map[string]string)
		for _, op := range e.Ops {
			limits[op.Key] = formatFloat(op.Value)
		}
		name := describeEntity(e.Entity)
		return Change{
			Action: actionFor(existing[name] != nil), Kind: "quota", Name: name, Detail: describeValues(existing[name], limits),
			fields: slices.Sorted(maps.Keys(limits)),
		}
	}, p.setQuotas)
	return nil
}

func actionFor(exists bool) string {
	if exists {
		return Alter
	}
	return Create
}

func formatLimits(values []kadm.ClientQuotaValue) map[string]string {
	limits := make(map[string]string)
	for _, v := range values {
		limits[v.Key] = formatFloat(v.Value)
	}
	return limits
}

func (p *Plan) setQuotas(ctx context.Context, entries []kadm.AlterClientQuotaEntry, validateOnly bool) (map[string]error, error) {
	alter := p.adm.AlterClientQuotas
	if validateOnly {
		alter = p.adm.ValidateAlterClientQuotas
	}
	results, err := alter(ctx, entries)
	rejected := make(map[string]error)
	for _, r := range results {
		rejected[describeEntity(r.Entity)] = client.WithMessage(r.Err, r.ErrMessage)
	}
	return rejected, err
}

// ComparePassword reports whether a user's credential for a SCRAM mechanism has the declared password. It returns
// ErrCannotCompare if it cannot tell. It must be safe for concurrent use.
type ComparePassword func(ctx context.Context, u User, mechanism string) (matches bool, err error)

// ErrCannotCompare means that a password is neither known to match nor known to differ.
var ErrCannotCompare = errors.New("the password cannot be compared")

// CompareByLogin returns a ComparePassword that logs in on the listener of adm, because no request reveals a
// credential. Setting every password again instead would close the users' connections on Jocko.
func CompareByLogin(adm client.Client) ComparePassword {
	return func(ctx context.Context, u User, mechanism string) (bool, error) {
		switch err := client.TryLogin(ctx, adm, mechanism, u.Name, u.Password); {
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			return false, nil
		case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
			return false, ErrCannotCompare
		default:
			return err == nil, err
		}
	}
}

// concurrentComparisons bounds the logins in progress.
const concurrentComparisons = 8

// addUsers plans the creation of the missing users, and the changes of the passwords that differ.
func (p *Plan) addUsers(ctx context.Context, users []User, compare ComparePassword) error {
	users = slices.DeleteFunc(slices.Clone(users), func(u User) bool { return !p.includes(u.setting()) })
	if len(users) == 0 {
		return nil
	}
	listed, err := client.ListUsers(ctx, p.adm)
	if err != nil {
		return err
	}
	mechanisms := make(map[string][]string)
	for _, u := range listed {
		mechanisms[u.User] = u.Mechanisms
	}
	comparisons := make([]error, len(users))
	var group errgroup.Group
	group.SetLimit(concurrentComparisons)
	for i, u := range users {
		if u.Password != "" && mechanisms[u.Name] != nil {
			group.Go(func() error {
				comparisons[i] = compareCredentials(ctx, u, mechanisms[u.Name], compare)
				return nil
			})
		}
	}
	_ = group.Wait() // the errors are in comparisons
	var changed []User
	for i, u := range users {
		switch exists := mechanisms[u.Name] != nil; {
		case !exists && u.Password == "":
			p.Conflicts = append(p.Conflicts, fmt.Errorf("user %s does not exist: add a password, such as ${env:PASSWORD}", u.Name))
		case !exists || errors.Is(comparisons[i], errPasswordDiffers):
			changed = append(changed, u)
		case errors.Is(comparisons[i], ErrCannotCompare):
			p.Uncompared = append(p.Uncompared, u.Name)
		case comparisons[i] != nil:
			return fmt.Errorf("comparing the password of %s: %w", u.Name, comparisons[i])
		}
	}
	addBatches(p, changed, batchSize, func(u User) Change {
		return Change{Action: actionFor(mechanisms[u.Name] != nil), Kind: "user", Name: u.Name, Detail: "password", fields: []string{passwordField}}
	}, p.setPasswords)
	return nil
}

var errPasswordDiffers = errors.New("the password differs")

// compareCredentials returns nil if at least one of a user's credentials could be compared, and all of those match.
func compareCredentials(ctx context.Context, u User, mechanisms []string, compare ComparePassword) error {
	result := ErrCannotCompare
	for _, mechanism := range mechanisms {
		matches, err := compare(ctx, u, mechanism)
		if errors.Is(err, ErrCannotCompare) {
			continue
		}
		if !matches {
			return cmp.Or(err, errPasswordDiffers)
		}
		result = nil
	}
	return result
}

func (p *Plan) setPasswords(ctx context.Context, users []User, validateOnly bool) (map[string]error, error) {
	if validateOnly {
		return nil, client.CheckAlterCluster(ctx, p.adm)
	}
	passwords := make(map[string]string)
	for _, u := range users {
		passwords[u.Name] = u.Password
	}
	return client.SetUserPasswords(ctx, p.adm, passwords)
}
