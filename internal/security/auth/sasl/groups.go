package sasl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
)

// maxGroups limits the groups of a user, each of which costs a lookup in every authorization decision.
const maxGroups = 1000

// groupsClaim is the claim of a JWT that lists its subject's groups. The zero value finds none.
type groupsClaim struct {
	name      string // of a top-level claim, or a path of names separated by dots
	delimiter string // of a claim that is a string; "" if it is a single group
}

// newGroupsClaim accepts the simple JSONPath expressions of Strimzi and Redpanda, such as $.groups. It rejects the
// others, because a path that matches nothing would disable the DENY ACLs of all groups.
func newGroupsClaim(cfg config.Scoped) (groupsClaim, error) {
	name := strings.TrimPrefix(config.OAuthGroupsClaimName.In(cfg), "$.")
	if strings.ContainsAny(name, "$[]*") || strings.Contains(name, "..") || strings.Trim(name, ".") != name {
		return groupsClaim{}, fmt.Errorf("%s: want the name of a claim, or a path such as realm_access.roles",
			cfg.NameOf(config.OAuthGroupsClaimName.Key))
	}
	// Text.In would trim a delimiter that is a space.
	delimiter, isSet := cfg.Lookup(config.OAuthGroupsClaimDelimiter.Key)
	if !isSet {
		delimiter = config.OAuthGroupsClaimDelimiter.Default
	}
	return groupsClaim{name, delimiter}, nil
}

// extractGroups returns the sorted groups in a token's claims. A missing claim means no groups. It fails if the groups
// cannot be determined, since the user could then escape a DENY ACL.
func (c groupsClaim) extractGroups(claims map[string]any) ([]string, error) {
	if c.name == "" {
		return nil, nil
	}
	// Microsoft Entra ID replaces a long list with a reference (OpenID Connect Core, section 5.6.2) or with a flag.
	distributed, _ := claims["_claim_names"].(map[string]any)
	if distributed[c.name] != nil || c.name == "groups" && claims["hasgroups"] == true {
		return nil, fmt.Errorf("token omits its %s claim, because the user has too many groups", c.name)
	}
	var groups []string
	switch claim := findClaim(claims, c.name).(type) {
	case nil:
	case string:
		groups = []string{claim}
		if c.delimiter != "" {
			groups = strings.Split(claim, c.delimiter)
		}
	case []any:
		for _, element := range claim {
			group, ok := element.(string)
			if !ok {
				return nil, fmt.Errorf("token's %s claim has an element that is not a string", c.name)
			}
			groups = append(groups, group)
		}
	default:
		return nil, fmt.Errorf("token's %s claim is neither a string nor an array", c.name)
	}
	for i := range groups {
		groups[i] = config.TrimSpace(groups[i])
	}
	groups = slices.DeleteFunc(groups, func(group string) bool { return group == "" })
	slices.Sort(groups)
	groups = slices.Compact(groups)
	if len(groups) > maxGroups {
		return nil, fmt.Errorf("token has more than %d groups", maxGroups)
	}
	return groups, nil
}

// findClaim returns the value at a path, or nil. Names may contain dots themselves, as URLs and client IDs do.
func findClaim(claims map[string]any, path string) any {
	if value, ok := claims[path]; ok {
		return value
	}
	for i := range len(path) {
		if path[i] != '.' {
			continue
		}
		if nested, ok := claims[path[:i]].(map[string]any); ok {
			return findClaim(nested, path[i+1:])
		}
	}
	return nil
}
