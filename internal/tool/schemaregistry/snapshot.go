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

// storedVersion is a version of a subject. A version refers only to versions with lower IDs, because those had to exist first.
type storedVersion struct {
	sr.SubjectSchema
	IsDeleted bool `json:"deleted"`
}

func (v storedVersion) isSameVersion(other storedVersion) bool {
	return v.Subject == other.Subject && v.Version == other.Version && v.ID == other.ID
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

// TakeSnapshot returns the current state of a cluster's own registry.
func (c *Client) TakeSnapshot(ctx context.Context) (Snapshot, error) {
	versions, err := c.listStoredVersions(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	versions = omitDeleted(versions)
	settings, err := c.listSettings(ctx, versions)
	return Snapshot{versions, settings}, err
}

// RestoreSnapshot returns a cluster's own registry to an earlier state, in which the same versions have the same IDs.
//
// A schema that is not part of the snapshot loses its subject, but can still be read by its ID. A serializer caches that ID, so a test
// that shares the serializer with an earlier test would otherwise produce records that nobody can decode.
func (c *Client) RestoreSnapshot(ctx context.Context, wanted Snapshot) error {
	versions, err := c.listStoredVersions(ctx)
	if err != nil {
		return err
	}
	settings, err := c.listSettings(ctx, slices.Concat(versions, wanted.versions))
	if err != nil {
		return err
	}
	unwanted := subtractVersions(versions, wanted.versions)
	missing := subtractVersions(wanted.versions, omitDeleted(versions))
	if len(unwanted) == 0 && len(missing) == 0 && maps.Equal(settings, wanted.settings) {
		return nil
	}
	if err := c.beginImport(ctx, settings); err != nil {
		return err
	}
	if err := c.replaceVersions(ctx, unwanted, missing, planRetirement(unwanted, wanted.versions)); err != nil {
		return describeError(err)
	}
	return c.restoreSettings(ctx, settings, wanted.settings)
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

// planRetirement returns a version for each ID that only the unwanted versions have. The references of these new versions lead to each
// other or to the kept versions, because the unwanted versions will no longer exist.
func planRetirement(unwanted, kept []storedVersion) (retired []storedVersion) {
	homes := make(map[int]storedVersion) // by ID, a version that will exist
	for _, v := range kept {
		homes[v.ID] = v
	}
	for _, v := range unwanted {
		if _, hasHome := homes[v.ID]; hasHome {
			continue
		}
		v.Subject, v.Version = fmt.Sprint(retiredPrefix, v.ID), 1
		v.References = slices.Clone(v.References)
		for i, r := range v.References {
			for _, target := range unwanted {
				if target.Subject == r.Subject && target.Version == r.Version {
					v.References[i].Subject, v.References[i].Version = homes[target.ID].Subject, homes[target.ID].Version
				}
			}
		}
		homes[v.ID] = v
		retired = append(retired, v)
	}
	return retired
}

// replaceVersions needs the mode IMPORT. It deletes a version before those that the version refers to, and adds it after them.
func (c *Client) replaceVersions(ctx context.Context, unwanted, missing, retired []storedVersion) error {
	for _, v := range slices.Backward(unwanted) {
		_, err := c.Delete(ctx, Deletion{Subject: v.Subject, Version: v.Version, Permanent: true})
		if err != nil && !hasCode(err, sr.ErrReferenceExists) { // a schema that was retired earlier needs it, so it stays soft-deleted
			return err
		}
	}
	for _, v := range slices.Concat(missing, retired) {
		if _, err := c.api.RegisterSchema(ctx, v.Subject, v.Schema, v.ID, v.Version); err != nil {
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

// beginImport puts every subject into the mode IMPORT, in which a registration chooses its ID and its version.
func (c *Client) beginImport(ctx context.Context, current map[setting]string) error {
	const force = true
	for s := range current {
		if s.kind == Mode && s.subject != "" { // a subject's own mode takes precedence over the global one
			if err := c.Set(ctx, Mode, s.subject, Default, force); err != nil {
				return err
			}
		}
	}
	return c.Set(ctx, Mode, "", modeImport, force)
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

// listSettings returns the global settings, and those of the subjects of versions.
func (c *Client) listSettings(ctx context.Context, versions []storedVersion) (map[setting]string, error) {
	subjects := map[string]bool{"": true}
	for _, v := range versions {
		subjects[v.Subject] = true
	}
	settings := make(map[setting]string)
	for subject := range subjects {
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
