package client

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// CheckNewName rejects a name that begins or ends with white space or an invisible character. Brokers accept such a name, but
// it looks like another one, and what is created under it never applies to the name that was meant. kind, such as "user", is
// for the error. Only requests that create something call it, so that an existing name can still be described and deleted.
func CheckNewName(kind, name string) error {
	isInvisible := func(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }
	if strings.TrimFunc(name, isInvisible) != name {
		return fmt.Errorf("%s %q: the name begins or ends with a space or an invisible character", kind, name)
	}
	return nil
}

// CheckNewUserName is CheckNewName for a user. It also rejects the names that mean something else in an ACL.
func CheckNewUserName(name string) error {
	switch {
	case name == acl.Wildcard:
		return fmt.Errorf("user %s: in an ACL, this name means every user", name)
	case strings.HasPrefix(strings.ToLower(name), "user:"):
		return fmt.Errorf("user %q: give the name without the principal type", name)
	}
	return CheckNewName("user", name)
}
