package console

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func listUsers(ctx context.Context, c *call) ([]client.User, error) {
	return client.ListUsers(ctx, c.adm)
}

type userChange struct {
	User     string `json:"user"`
	Password string `json:"password"`
	Create   bool   `json:"create"` // the user must not exist yet; otherwise it must
}

type generatedPassword struct {
	Password string `json:"password"` // empty if the request had one
}

// setUser creates a user or changes its password. Without a password, it generates one and returns it.
func setUser(ctx context.Context, c *call, in userChange) (*generatedPassword, error) {
	// The session ends with the change, and would take the page that shows a generated password with it.
	if in.Password == "" && in.User == c.session.user && !in.Create {
		return nil, invalidf("enter the new password; you will have to log in with it")
	}
	if err := client.CheckNewUserName(in.User); err != nil && in.Create {
		return nil, invalidf("%v", err)
	}
	if err := client.CheckUser(ctx, c.adm, in.User, !in.Create); err != nil {
		return nil, err
	}
	generated := ""
	if in.Password == "" {
		generated = rand.Text()
	}
	_, err := client.SetUserPassword(ctx, c.adm, in.User, in.Password+generated)
	if err == nil && !in.Create {
		c.session.all.rejectPassword(in.User)
	}
	return &generatedPassword{generated}, err
}

type userDeletion struct {
	User  string `json:"user"`
	Force bool   `json:"force"` // also if it is the last super user
}

// deleteUser fails with status 409 and a warning if the deletion needs Force.
func deleteUser(ctx context.Context, c *call, in userDeletion) (*changeResult, error) {
	if !in.Force {
		warning, err := client.LastSuperUserWarning(ctx, c.adm, in.User)
		if err != nil {
			return nil, err
		}
		if warning != "" {
			return nil, statusErrorf(http.StatusConflict, "%s", warning)
		}
	}
	return &changeResult{}, client.DeleteUser(ctx, c.adm, in.User)
}

func listACLs(ctx context.Context, c *call) ([]client.ACLEntry, error) {
	acls, err := client.DescribeACLs(ctx, c.adm, acl.Filter{Type: acl.Any, Pattern: acl.Any, Operation: acl.Any, Permission: acl.Any})
	entries := make([]client.ACLEntry, len(acls))
	for i, a := range acls {
		entries[i] = client.NewACLEntry(a)
	}
	return entries, err
}

// parseACL converts an entry to a single ACL. It rejects the codes that would make it a filter for several.
func parseACL(e client.ACLEntry) (acl.ACL, error) {
	kind, err1 := kmsg.ParseACLResourceType(e.ResourceType)
	pattern, err2 := kmsg.ParseACLResourcePatternType(e.PatternType)
	operation, err3 := kmsg.ParseACLOperation(e.Operation)
	permission, err4 := kmsg.ParseACLPermissionType(e.Permission)
	a := acl.ACL{
		Type: auth.ResourceType(kind), Name: e.ResourceName, Pattern: acl.PatternType(pattern),
		Principal: client.ParsePrincipal(e.Principal).String(), Host: e.Host,
		Operation: auth.Operation(operation), Permission: acl.Permission(permission),
	}
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return a, invalidf("%v", err)
	}
	if a.Type == acl.Any || a.Operation == acl.Any || a.Permission == acl.Any || a.Pattern < acl.Literal {
		return a, invalidf("ANY and MATCH are not valid in an ACL")
	}
	return a, nil
}

func createACLs(ctx context.Context, c *call, entries []client.ACLEntry) (*changeResult, error) {
	if len(entries) == 0 {
		return nil, invalidf("select at least one operation")
	}
	acls := make([]acl.ACL, len(entries))
	for i, e := range entries {
		var err error
		if acls[i], err = parseACL(e); err != nil {
			return nil, err
		}
		if err := client.CheckCanMatch(acls[i]); err != nil {
			return nil, invalidf("%v", err)
		}
	}
	_, err := client.CreateACLs(ctx, c.adm, acls)
	return &changeResult{}, err
}

// deleteACL deletes exactly one ACL. DeleteAcls takes a filter, so every field is set, and parseACL has rejected the
// codes that match several.
func deleteACL(ctx context.Context, c *call, entry client.ACLEntry) (*changeResult, error) {
	a, err := parseACL(entry)
	if err != nil {
		return nil, err
	}
	deleted, err := client.DeleteACLs(ctx, c.adm, acl.Filter{
		Type: a.Type, Name: &a.Name, Pattern: a.Pattern, Principal: &a.Principal, Host: &a.Host,
		Operation: a.Operation, Permission: a.Permission,
	})
	if err == nil && len(deleted) == 0 {
		err = statusErrorf(http.StatusNotFound, "the ACL does not exist")
	}
	return &changeResult{}, err
}

func listQuotas(ctx context.Context, c *call) ([]client.Quotas, error) {
	described, err := c.adm.DescribeClientQuotas(ctx, false, nil)
	return client.SummarizeQuotas(described), err
}

type quotaChange struct {
	Entity map[string]*string `json:"entity"` // names by entity type; null is the default
	Set    []string           `json:"set"`    // key=value
	Unset  []string           `json:"unset"`
}

func alterQuotas(ctx context.Context, c *call, in quotaChange) (*changeResult, error) {
	var entry kadm.AlterClientQuotaEntry
	for kind, name := range in.Entity {
		entry.Entity = append(entry.Entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: name})
	}
	for _, setting := range in.Set {
		op, err := client.ParseQuota(setting)
		if err != nil {
			return nil, invalidf("%s", client.ErrorText(err))
		}
		entry.Ops = append(entry.Ops, op)
	}
	for _, key := range in.Unset {
		entry.Ops = append(entry.Ops, kadm.AlterClientQuotaOp{Key: key, Remove: true})
	}
	if err := client.CheckQuotaChange(entry); err != nil {
		return nil, invalidf("%v", err)
	}
	return &changeResult{}, client.AlterQuotas(ctx, c.adm, entry)
}
