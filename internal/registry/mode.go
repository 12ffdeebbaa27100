package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// A mode says which changes a subject, or the whole registry, accepts.
type mode string

const (
	readWrite        mode = "READWRITE"
	readOnly         mode = "READONLY"
	readOnlyOverride mode = "READONLY_OVERRIDE" // as the global mode, it takes precedence over those of subjects
	importMode       mode = "IMPORT"            // clients choose IDs and versions, and compatibility is not checked
)

var modes = []mode{readWrite, readOnly, readOnlyOverride, importMode}

func (m mode) isReadOnly() bool { return m == readOnly || m == readOnlyOverride }

func (s *state) effectiveMode(subject string) mode {
	if s.modes[""] == readOnlyOverride {
		return readOnlyOverride
	}
	return cmp.Or(s.modes[subject], s.modes[""], readWrite)
}

func (s *state) checkWritable(subject string) error {
	if s.effectiveMode(subject).isReadOnly() {
		return newReadOnly(subject)
	}
	return nil
}

func newReadOnly(subject string) error {
	if subject == "" {
		return notPermitted.errorf("The schema registry is in read-only mode")
	}
	return notPermitted.errorf("Subject %s is in read-only mode", subject)
}

func (c *call) getMode() (any, error) {
	return view(c, func(s *state) (modeValue, error) {
		if s.modes[c.subject] == "" && c.subject != "" && !c.flag("defaultToGlobal") {
			return modeValue{}, modeNotFound.errorf("Subject '%s' does not have subject-level mode configured", c.subject)
		}
		return modeValue{Mode: s.effectiveMode(c.subject)}, nil
	})
}

func (c *call) setMode() (any, error) {
	var body modeValue
	if err := c.decodeBody(&body); err != nil {
		return nil, err
	}
	m := mode(strings.ToUpper(string(body.Mode)))
	if !slices.Contains(modes, m) {
		return nil, invalidMode.errorf("Invalid mode '%s'. Set mode to one of %v.", body.Mode, modes)
	}
	if m == importMode { // it lets a subject's writers take any ID, and IDs belong to the whole cluster
		if err := c.authorize(auth.AlterConfigs, ""); err != nil {
			return nil, err
		}
	}
	resp, err := update(c, func(s *state) (modeValue, []coordinator.Record, error) {
		if m == importMode && s.effectiveMode(c.subject) != importMode && !c.flag("force") && s.hasLiveVersions(c.subject) {
			return modeValue{}, nil, notPermitted.errorf("Cannot import since found existing subjects. Set force=true to import anyway.")
		}
		record := newRecord(recordKey{Type: modeKey, Subject: c.subject}, modeValue{Subject: c.subject, Mode: m})
		return modeValue{Mode: m}, []coordinator.Record{record}, nil
	})
	if err == nil {
		c.logChange("schema mode changed", "mode", string(m))
	}
	return resp, err
}

// hasLiveVersions reports whether a subject, or any for "", has a version that is not deleted.
func (s *state) hasLiveVersions(subject string) bool {
	for name, versions := range s.subjects {
		if (subject == "" || name == subject) && slices.ContainsFunc(versions, liveOnly.includes) {
			return true
		}
	}
	return false
}

// deleteMode returns the mode that was set. With the parameter recursive, deleting the global mode also deletes those of
// the subjects, and fails unless the client may change them all.
func (c *call) deleteMode() (any, error) {
	recursive := c.subject == "" && c.flag("recursive")
	previous, err := update(c, func(s *state) (modeValue, []coordinator.Record, error) {
		if s.modes[c.subject] == "" && c.subject != "" {
			return modeValue{}, nil, newSubjectNotFound(c.subject)
		}
		records := s.tombstones(recordKey{Type: modeKey, Subject: c.subject})
		for subject := range s.modes {
			if !recursive || subject == "" {
				continue
			}
			if c.authorize(auth.AlterConfigs, subject) != nil { // its error would reveal the subject
				return modeValue{}, nil, forbidden.errorf("%s needs %v on the topic of every subject that has a mode.",
					c.request.Principal, auth.AlterConfigs)
			}
			records = append(records, s.tombstones(recordKey{Type: modeKey, Subject: subject})...)
		}
		return modeValue{Mode: cmp.Or(s.modes[c.subject], readWrite)}, records, nil
	})
	if err == nil {
		c.logChange("schema mode deleted", "recursive", recursive)
	}
	return previous, err
}
