package declared

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Scope is the part of a cluster in which whatever a file omits is undeclared. Its zero value is the whole cluster.
type Scope struct {
	// OnlyTopics, unless it is empty, has shell patterns for the topics in the scope. Only the ACLs that name one of those are in it too.
	OnlyTopics []string `yaml:"only_topics,omitempty,flow"`
	// IgnoredTopics has shell patterns for topics that applications create.
	IgnoredTopics []string `yaml:"ignored_topics,omitempty,flow"`
}

// Check fails for a malformed or empty pattern.
func (s Scope) Check() error {
	for _, pattern := range slices.Concat(s.OnlyTopics, s.IgnoredTopics) {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" {
			return fmt.Errorf("%q is not a pattern for topics, such as orders*", pattern)
		}
	}
	return nil
}

func (s Scope) isWholeCluster() bool { return len(s.OnlyTopics) == 0 }

func (s Scope) hasTopic(name string) bool {
	return s.isWholeCluster() || matchesAny(s.OnlyTopics, name)
}

// hasSubject knows only the default names of subjects, TOPIC-key and TOPIC-value.
func (s Scope) hasSubject(subject string) bool {
	return s.isWholeCluster() || slices.ContainsFunc([]string{"-key", "-value"}, func(suffix string) bool {
		topic, hasSuffix := strings.CutSuffix(subject, suffix)
		return hasSuffix && s.hasTopic(topic)
	})
}

// hasACL excludes from a part of the cluster the ACLs with a prefix or a wildcard, which may also cover other topics.
func (s Scope) hasACL(a acl.ACL) bool {
	return s.isWholeCluster() || a.Type == auth.Topic && a.Pattern == acl.Literal && a.Name != acl.Wildcard && s.hasTopic(a.Name)
}

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return client.MatchName(pattern, name) })
}
