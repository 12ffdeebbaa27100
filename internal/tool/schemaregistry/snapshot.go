package schemaregistry

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// A Snapshot holds the versions and settings of a test cluster's registry. The zero value describes a registry that was never used.
type Snapshot struct {
	versions []storedVersion    // without the soft-deleted ones, in the order of their IDs
	settings map[setting]string // a missing setting is Default
}

// storedVersion is a version of a subject. Unless its ID was imported, it refers only to versions with lower IDs, which had to exist first.
type storedVersion struct {
	sr.SubjectSchema
	IsDeleted bool `json:"deleted"`
}

func (v storedVersion) isSameVersion(other storedVersion) bool {
	return v.Subject == other.Subject && v.Version == other.Version && v.ID == other.ID
}

func (v storedVersion) isTargetOf(r sr.SchemaReference) bool {
	return v.Subject == r.Subject && v.Version == r.Version
}

// setting names the compatibility level or the mode of a subject, or the global one if the subject is "".
type setting struct {
	kind    *Setting
	subject string
}

// retiredPrefix is followed by a schema ID in the name of the soft-deleted subject that keeps this ID readable.
const retiredPrefix = "_jocko-reset-"

// IsZero reports whether s is the zero value.
func (s Snapshot) IsZero() bool { return s.settings == nil }

// TakeSnapshot returns the current state of a cluster's own registry. configured lists the subjects that have their own settings.
func (c *Client) TakeSnapshot(ctx context.Context, configured []string) (Snapshot, error) {
	versions, err := c.listStoredVersions(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	settings, err := c.listSettings(ctx, configured)
	return Snapshot{omitDeleted(versions), settings}, err
}

// RestoreSnapshot returns a cluster's own registry to an earlier state, in which the same versions have the same IDs. configured lists
// the subjects that now have their own settings. A subject that the snapshot lacks keeps its versions if isInUse holds for it.
//
// Any other schema that the snapshot lacks is retired: it loses its subject, but can still be read by its ID. A serializer caches that
// ID, so a test that shares the serializer with an earlier test would otherwise produce records that nobody can decode.
func (c *Client) RestoreSnapshot(ctx context.Context, snapshot Snapshot, configured []string, isInUse func(subject string) bool) error {
	versions, err := c.listStoredVersions(ctx)
	if err != nil {
		return err
	}
	settings, err := c.listSettings(ctx, configured)
	if err != nil {
		return err
	}
	wanted := slices.Concat(snapshot.versions, selectVersionsInUse(versions, snapshot.versions, isInUse))
	unwanted, missing := subtractVersions(versions, wanted), subtractVersions(wanted, omitDeleted(versions))
	if len(unwanted) == 0 && len(missing) == 0 && maps.Equal(settings, snapshot.settings) {
		return nil
	}
	if err := c.removeModes(ctx, settings); err != nil {
		return err
	}
	if err := c.replaceVersions(ctx, unwanted, missing, planRetirement(unwanted, wanted)); err != nil {
		return describeError(err)
	}
	return c.restoreSettings(ctx, settings, snapshot.settings)
}

// selectVersionsInUse returns the versions of the subjects that are in use and that the snapshot lacks, and all versions that these
// refer to, directly or indirectly.
func selectVersionsInUse(versions, snapshot []storedVersion, isInUse func(subject string) bool) (selected []storedVersion) {
	var references []sr.SchemaReference
	for _, v := range slices.Backward(omitDeleted(versions)) { // so that a version comes before those that it refers to
		isNewSubject := !slices.ContainsFunc(snapshot, func(other storedVersion) bool { return other.Subject == v.Subject })
		if isNewSubject && isInUse(v.Subject) || slices.ContainsFunc(references, v.isTargetOf) {
			selected = append(selected, v)
			references = append(references, v.References...)
		}
	}
	return selected
}

// listStoredVersions returns all versions in the order of their IDs, except for those of retired schemas.
func (c *Client) listStoredVersions(ctx context.Context) (versions []storedVersion, _ error) {
	if err := c.api.Do(IncludeDeleted(ctx), http.MethodGet, "/schemas", nil, &versions); err != nil {
		return nil, describeError(err)
	}
	versions = slices.DeleteFunc(versions, func(v storedVersion) bool { return v.IsDeleted && strings.HasPrefix(v.Subject, retiredPrefix) })
	slices.SortStableFunc(versions, func(a, b storedVersion) int { return cmp.Compare(a.ID, b.ID) })
	return versions, nil
}

func omitDeleted(versions []storedVersion) []storedVersion {
	return slices.DeleteFunc(slices.Clone(versions), func(v storedVersion) bool { return v.IsDeleted })
}

func subtractVersions(versions, others []storedVersion) []storedVersion {
	return slices.DeleteFunc(slices.Clone(versions), func(v storedVersion) bool { return slices.ContainsFunc(others, v.isSameVersion) })
}

// planRetirement returns the versions that keep the schemas of the unwanted versions readable: one version, in a subject of its own, for
// each ID that no kept version has. If such a schema refers to an unwanted version, which is about to be deleted, then the reference
// is redirected to the version that will have the same ID.
func planRetirement(unwanted, kept []storedVersion) (retired []storedVersion) {
	futureVersions := make(map[int]storedVersion) // for each ID, a version that will have it
	for _, v := range kept {
		futureVersions[v.ID] = v
	}
	for _, v := range unwanted {
		if _, isCovered := futureVersions[v.ID]; isCovered {
			continue
		}
		v.Subject, v.Version = fmt.Sprint(retiredPrefix, v.ID), 1
		v.References = slices.Clone(v.References)
		for i, r := range v.References {
			for _, target := range unwanted {
				if target.isTargetOf(r) {
					successor := futureVersions[target.ID]
					v.References[i].Subject, v.References[i].Version = successor.Subject, successor.Version
				}
			}
		}
		futureVersions[v.ID] = v
		retired = append(retired, v)
	}
	return retired
}

// replaceVersions deletes a version before those that the version refers to, and adds it after them.
func (c *Client) replaceVersions(ctx context.Context, unwanted, missing, retired []storedVersion) error {
	for _, v := range slices.Backward(unwanted) {
		_, err := c.Delete(ctx, Deletion{Subject: v.Subject, Version: v.Version, Permanent: true})
		if err != nil && !hasCode(err, sr.ErrReferenceExists) { // a schema that was retired earlier needs it, so it stays soft-deleted
			return err
		}
	}
	for _, v := range slices.Concat(missing, retired) {
		if err := c.importVersion(ctx, v); err != nil {
			return err
		}
	}
	for _, v := range slices.Backward(retired) {
		if _, err := c.Delete(ctx, Deletion{Subject: v.Subject}); err != nil {
			return err
		}
	}
	return nil
}

// importVersion registers a version with its ID and its number. Only that subject is in the mode IMPORT meanwhile, because the mode
// rejects the registrations of a running application.
func (c *Client) importVersion(ctx context.Context, v storedVersion) error {
	const force = true
	if err := c.Set(ctx, Mode, v.Subject, modeImport, force); err != nil {
		return err
	}
	if _, err := c.api.RegisterSchema(ctx, v.Subject, v.Schema, v.ID, v.Version); err != nil {
		return err
	}
	return c.Set(ctx, Mode, v.Subject, Default, force)
}

// removeModes makes every subject writable.
func (c *Client) removeModes(ctx context.Context, current map[setting]string) error {
	const force = true
	for s := range current {
		if s.kind != Mode {
			continue
		}
		if err := c.Set(ctx, Mode, s.subject, Default, force); err != nil {
			return err
		}
	}
	return nil
}

// restoreSettings sets the modes last, because a read-only mode would reject a change of the compatibility level.
func (c *Client) restoreSettings(ctx context.Context, earlier, wanted map[setting]string) error {
	const force = true
	changes := make(map[setting]string)
	for s := range earlier {
		changes[s] = Default
	}
	maps.Copy(changes, wanted)
	for _, kind := range []*Setting{Compatibility, Mode} {
		for s, value := range changes {
			if s.kind != kind {
				continue
			}
			if err := c.Set(ctx, kind, s.subject, value, force); err != nil {
				return err
			}
		}
	}
	return nil
}

// listSettings returns the global settings, and those of the subjects.
func (c *Client) listSettings(ctx context.Context, subjects []string) (map[setting]string, error) {
	settings := make(map[setting]string)
	for _, subject := range append([]string{""}, subjects...) {
		for _, kind := range []*Setting{Compatibility, Mode} {
			value, err := c.request(ctx, http.MethodGet, kind, subject, nil)
			if err != nil && !isNotOverridden(err) {
				return nil, err
			}
			if value != "" {
				settings[setting{kind, subject}] = value
			}
		}
	}
	return settings, nil
}
