package registry

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
)

// deleteSubject soft-deletes the versions of a subject or, with the parameter permanent, removes soft-deleted ones.
func (c *call) deleteSubject() (any, error) {
	permanent := c.flag("permanent")
	numbers, err := update(c, func(s *state) ([]int32, []coordinator.Record, error) {
		all := s.subjects[c.subject]
		live := liveOnly.filter(all)
		switch {
		case all == nil:
			return nil, nil, newSubjectNotFound(c.subject)
		case permanent && len(live) > 0:
			return nil, nil, subjectNotSoftDeleted.errorf("Subject '%s' was not deleted first before being permanently deleted", c.subject)
		case permanent:
			return project(all, numberOf), s.removeVersions(all), s.checkDeletable(all, withDeleted)
		case len(live) == 0:
			return nil, nil, subjectSoftDeleted.errorf("Subject '%s' was soft deleted. Set permanent=true to delete permanently", c.subject)
		}
		// Compaction keeps only this record of its kind, so it must also cover the versions that earlier ones deleted.
		value := deleteSubjectValue{Subject: c.subject, Version: all[len(all)-1].number}
		records := []coordinator.Record{newRecord(recordKey{Type: deleteSubjectKey, Subject: c.subject}, value)}
		return project(live, numberOf), append(records, s.removeSettings(c.subject)...), s.checkDeletable(live, liveOnly)
	})
	if err == nil {
		c.logChange("schema subject deleted", "permanent", permanent)
	}
	return numbers, err
}

// deleteVersion is like deleteSubject for one version.
func (c *call) deleteVersion() (any, error) {
	permanent := c.flag("permanent")
	number, err := update(c, func(s *state) (int32, []coordinator.Record, error) {
		selected := withDeleted
		if c.version == latest && !permanent {
			selected = liveOnly
		}
		v, err := s.lookUp(c.subject, c.version, selected)
		switch {
		case err != nil:
			return 0, nil, err
		case permanent && !v.deleted:
			return 0, nil, versionNotSoftDeleted.errorf("Subject '%s' Version %d was not deleted first before being permanently deleted",
				c.subject, v.number)
		case permanent:
			return v.number, s.removeVersions([]*version{v}), s.checkDeletable([]*version{v}, withDeleted)
		case v.deleted:
			return 0, nil, versionSoftDeleted.errorf("Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently",
				c.subject, v.number)
		}
		value := v.value()
		value.Deleted = true
		records := []coordinator.Record{newRecord(v.key(), value)}
		if len(liveOnly.filter(s.subjects[c.subject])) == 1 {
			records = append(records, s.removeSettings(c.subject)...)
		}
		return v.number, records, s.checkDeletable([]*version{v}, liveOnly)
	})
	if err == nil {
		c.logChange("schema version deleted", "version", number, "permanent", permanent)
	}
	return number, err
}

// checkDeletable returns an error if the subject of the versions is read-only, or one of the selected other versions
// refers to them.
func (s *state) checkDeletable(versions []*version, referrers visibility) error {
	if err := s.checkWritable(versions[0].subject); err != nil {
		return err
	}
	for _, v := range versions {
		for _, other := range s.referrers[v.key()] {
			if referrers.includes(other) && !slices.Contains(versions, other) {
				return referenceExists.errorf("One or more references exist to version %d of subject '%s', such as from the "+
					"schema with id %d.", v.number, v.subject, other.id)
			}
		}
	}
	return nil
}

// removeVersions returns the records that delete versions permanently.
func (s *state) removeVersions(versions []*version) []coordinator.Record {
	records := s.recordHighestID()
	for _, v := range slices.Backward(versions) { // a later version may refer to an earlier one
		records = append(records, s.tombstones(v.key())...)
	}
	return records
}

// removeSettings returns the records that delete a subject's config and mode, which end with its last version.
func (s *state) removeSettings(subject string) (records []coordinator.Record) {
	if _, ok := s.configs[subject]; ok {
		records = s.tombstones(recordKey{Type: configKey, Subject: subject})
	}
	if _, ok := s.modes[subject]; ok {
		records = append(records, s.tombstones(recordKey{Type: modeKey, Subject: subject})...)
	}
	return records
}
