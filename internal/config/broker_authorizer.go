package config

import (
	"fmt"
	"strings"
)

// StandardAuthorizer is the only supported value of authorizer.class.name.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// Kafka's broker keys for authorization.
var (
	AuthorizerClassName = Text{declare(Brokers, Key{
		Name: "authorizer.class.name", Type: TypeString, Rule: Rule{"empty, or " + StandardAuthorizer, checkAuthorizerClass},
		Doc: "Enables authorization with ACLs. If empty, every client has full access. Set it on every broker of the cluster.",
	})}
	SuperUsers = Text{declare(Brokers, Key{
		Name: "super.users", Type: TypeString, Null: true, Internal: true,
		Rule: Rule{"principals separated by semicolons", checkSuperUsers},
		Doc:  "Principals that are allowed everything regardless of ACLs, such as User:admin;Group:ops. Requires authorizer.class.name.",
	})}
	AllowEveryoneIfNoACLFound = Bool{declare(Brokers, Key{
		Name: "allow.everyone.if.no.acl.found", Type: TypeBoolean, Default: "false", Internal: true,
		Doc: "Whether every client has full access to a resource that no ACL matches. If false, only super users have access. Setting it to false requires authorizer.class.name.",
	})}
)

// HasAuthorizer reports whether requests are authorized.
func HasAuthorizer(l Lookup) bool { return TrimSpace(AuthorizerClassName.In(l)) != "" }

// SuperUserList returns the principals in super.users, each as type:name.
func SuperUserList(l Lookup) []string { return splitPrincipals(SuperUsers.In(l)) }

// splitPrincipals splits at semicolons, because the names in certificates contain commas.
func splitPrincipals(list string) (principals []string) {
	for p := range strings.SplitSeq(list, ";") {
		if p = TrimSpace(p); p != "" {
			principals = append(principals, p)
		}
	}
	return principals
}

func checkAuthorizerClass(_ string, _ any, text string) (shown, reason string) {
	if class := TrimSpace(text); class != "" && class != StandardAuthorizer {
		return class, "Java classes cannot be loaded. The supported authorizer is " + StandardAuthorizer
	}
	return "", ""
}

func checkSuperUsers(_ string, _ any, text string) (shown, reason string) {
	for _, p := range splitPrincipals(text) {
		switch {
		case !strings.Contains(p, ":") || strings.HasPrefix(p, "user:") || strings.HasPrefix(p, "group:"):
			return text, p + " is not a principal of the form User:name or Group:name"
		case strings.Contains(strings.ReplaceAll(p, " ", ""), ",User:"),
			strings.Contains(strings.ReplaceAll(p, " ", ""), ",Group:"):
			return text, "Principals are separated by semicolons, not commas"
		}
	}
	return "", ""
}

// CheckAuthorizer returns an error if an authorizer key is invalid, or restricts access although there is no
// authorizer to enforce it.
func CheckAuthorizer(l Lookup) error {
	for _, k := range []*Key{AuthorizerClassName.Key, SuperUsers.Key, AllowEveryoneIfNoACLFound.Key} {
		if err := k.Check(k.raw(l)); err != nil {
			return err
		}
	}
	var name string
	switch {
	case HasAuthorizer(l):
		return nil
	case len(SuperUserList(l)) > 0:
		name = SuperUsers.Name
	case AllowEveryoneIfNoACLFound.IsSet(l) && !AllowEveryoneIfNoACLFound.In(l):
		name = AllowEveryoneIfNoACLFound.Name
	default:
		return nil
	}
	return fmt.Errorf("%s is set, but %s is not, so every client would have full access: set it to %s", name,
		AuthorizerClassName.Name, StandardAuthorizer)
}
