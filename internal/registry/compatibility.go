package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/registry/schema"
)

// A level says which schemas must be able to read each other's data.
type level string

const defaultLevel level = "BACKWARD"

var levels = []level{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

// isBackward reports whether a new schema must read the data of earlier ones.
func (l level) isBackward() bool { return l != "NONE" && !strings.HasPrefix(string(l), "FORWARD") }

// isForward reports whether earlier schemas must read the data of a new one.
func (l level) isForward() bool { return l != "NONE" && !strings.HasPrefix(string(l), "BACKWARD") }

// selectVersions returns those of a subject's versions with which a new one must be compatible.
func (l level) selectVersions(live []*version) []*version {
	if strings.HasSuffix(string(l), "_TRANSITIVE") {
		return live
	}
	return live[max(len(live)-1, 0):]
}

// findIncompatibilities returns why a parsed candidate is incompatible with the latest of the versions for which that is
// so, or nothing.
func (c *call) findIncompatibilities(ctx context.Context, n *candidate, l level, versions []*version) ([]string, error) {
	if !l.isBackward() && !l.isForward() {
		return nil, nil
	}
	for _, v := range slices.Backward(versions) {
		if reasons, err := c.compare(ctx, n, l, v); len(reasons) > 0 || err != nil {
			return reasons, err
		}
	}
	return nil, nil
}

func (c *call) compare(ctx context.Context, n *candidate, l level, v *version) (reasons []string, _ error) {
	if v.Type != n.Type {
		return []string{fmt.Sprintf("The new schema has the type %s, and version %d has %s", n.Type, v.number, v.Type)}, nil
	}
	earlier, err := c.parseStored(ctx, v.entry)
	if errors.As(err, new(*apiError)) {
		return nil, invalidSchema.errorf("The schema cannot be compared with version %d: %v", v.number, err)
	}
	if err != nil {
		return nil, err
	}
	for _, direction := range []struct {
		isChecked      bool
		reader, writer *schema.Schema
		summary        string
	}{
		{l.isBackward(), n.parsed, earlier, "The new schema (reader) cannot read data of version %d (writer): %s"},
		{l.isForward(), earlier, n.parsed, "Version %d (reader) cannot read data of the new schema (writer): %s"},
	} {
		if !direction.isChecked {
			continue
		}
		found, err := schema.CheckCompatibility(ctx, direction.reader, direction.writer)
		if err != nil {
			return nil, invalidSchema.errorf("The schema cannot be compared with version %d: %v", v.number, err)
		}
		for _, reason := range found {
			reasons = append(reasons, fmt.Sprintf(direction.summary, v.number, reason))
		}
	}
	return reasons, nil
}

// newIncompatible begins like Confluent's message, for which scripts search.
func newIncompatible(subject string, l level, reasons []string) error {
	return incompatibleSchema.errorf(`Schema being registered is incompatible with an earlier schema for subject "%s" `+
		"(compatibility level %s). %s", subject, l, strings.Join(reasons, ". "))
}

// testCompatibility compares the schema in the request with one version or, without one, as register would.
func (c *call) testCompatibility() (any, error) {
	n, err := c.decodeCandidate()
	if err != nil {
		return nil, err
	}
	var l checkedLevel
	versions, err := view(c, func(s *state) ([]*version, error) {
		l = s.findCheckedLevel(c.subject)
		live := liveOnly.filter(s.subjects[c.subject])
		if c.version == 0 || c.version == latest && len(live) == 0 {
			return l.selectVersions(live), nil
		}
		if len(live) == 0 {
			return nil, newVersionNotFound(c.version)
		}
		v, err := s.lookUp(c.subject, c.version, liveOnly)
		return []*version{v}, err
	})
	if err != nil {
		return nil, err
	}
	var reasons []string
	err = c.withParser(func(ctx context.Context) (err error) {
		if err := c.parseCandidate(ctx, n); err != nil {
			return err
		}
		if err := n.parsed.Validate(); err != nil {
			return newInvalidSchema(n.Type, err)
		}
		reasons, err = c.findIncompatibilities(ctx, n, l.level, versions)
		return err
	})
	return struct {
		IsCompatible bool     `json:"is_compatible"`
		Messages     []string `json:"messages"`
	}{len(reasons) == 0, append([]string{}, l.explain(reasons)...)}, err
}
