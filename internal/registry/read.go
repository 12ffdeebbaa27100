package registry

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/internal/security/auth"
)

// A schemaResponse describes a schema.
type schemaResponse struct {
	*schemaUse
	GUID string `json:"guid"`
	definition
	MaxID int32 `json:"maxId,omitempty"`
}

// A schemaUse names a version that has a schema.
type schemaUse struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
	Deleted bool   `json:"deleted"`
}

// findUse returns one of the versions that the client may describe, or nil. It prefers the query's subject, and then a
// version that is not deleted.
func (c *call) findUse(versions []*version) *schemaUse {
	requested, _ := trimContext(c.query.Get("subject")) // parseTarget has checked it
	for _, subject := range []string{requested, ""} {
		for _, deleted := range []bool{false, true} {
			for _, v := range versions {
				if v.deleted == deleted && (subject == "" || v.subject == subject) && c.mayDescribe(v.subject) {
					return &schemaUse{v.subject, v.number, v.deleted}
				}
			}
		}
	}
	return nil
}

// selectByID returns the versions that have the ID in the path, if the client may read one of them.
func (c *call) selectByID(s *state) ([]*version, error) {
	id, err := strconv.ParseInt(c.id, 10, 32)
	if err != nil {
		return nil, c.newSchemaNotFound()
	}
	if s.outOfSequence[int32(id)] && s.byID[int32(id)] == nil {
		return nil, schemaNotFound.errorf("Schema %d not found. A record with this id in %s was skipped: %s.", id, Topic, outOfSequenceCauses)
	}
	return c.checkReadable(s, s.byID[int32(id)])
}

// selectByGUID is like selectByID for a GUID.
func (c *call) selectByGUID(s *state) ([]*version, error) {
	g, ok := parseGUID(c.id)
	if !ok {
		return nil, c.newSchemaNotFound()
	}
	return c.checkReadable(s, s.findByGUID(g))
}

func (c *call) newSchemaNotFound() error { return schemaNotFound.errorf("Schema %s not found", c.id) }

func (c *call) checkReadable(s *state, versions []*version) ([]*version, error) {
	if versions == nil {
		return nil, c.newSchemaNotFound()
	}
	if c.mayRead(s, versions...) {
		return versions, nil
	}
	_ = c.authorize(auth.Describe, versions[0].subject) // only for the audit log: the error would reveal the subject
	return nil, forbidden.errorf("%s is not allowed to read schema %s, which requires DESCRIBE on a topic that uses the schema.", c.request.Principal, c.id)
}

func (c *call) describeSchema(selectVersions func(*state) ([]*version, error)) (schemaResponse, error) {
	resp, err := view(c, func(s *state) (resp schemaResponse, _ error) {
		versions, err := selectVersions(s)
		if err != nil {
			return resp, err
		}
		e := versions[len(versions)-1].entry
		resp = schemaResponse{schemaUse: c.findUse(versions), GUID: e.guid.String(), definition: *e.definition()}
		if c.flag("fetchMaxId") {
			resp.MaxID = s.highestID
		}
		return resp, nil
	})
	if err != nil {
		return resp, err
	}
	return resp, c.applyFormat(&resp.definition)
}

func (c *call) getSchema() (any, error) { return c.describeSchema(c.selectByID) }

func (c *call) getSchemaByGUID() (any, error) {
	resp, err := c.describeSchema(c.selectByGUID)
	resp.schemaUse = nil // as in Confluent's registry
	return resp, err
}

func (c *call) getSchemaText() (any, error) {
	resp, err := c.describeSchema(c.selectByID)
	return plainText(resp.Text), err
}

// listVisible returns those of the selected versions that the query and the ACLs allow, by subject and number.
func (c *call) listVisible(selectVersions func(*state) ([]*version, error)) ([]*version, error) {
	versions, err := view(c, func(s *state) ([]*version, error) {
		versions, err := selectVersions(s)
		return c.visibility().filter(versions), err
	})
	versions = slices.DeleteFunc(versions, func(v *version) bool { return !c.mayDescribe(v.subject) })
	slices.SortFunc(versions, func(a, b *version) int {
		return cmp.Or(strings.Compare(a.subject, b.subject), cmp.Compare(a.number, b.number))
	})
	return versions, err
}

// selectByPrefix returns the versions of the subjects that begin with the query's subjectPrefix.
func (c *call) selectByPrefix(s *state) (selected []*version, err error) {
	prefix, err := trimContext(c.query.Get("subjectPrefix"))
	if err != nil {
		return nil, err
	}
	for subject, versions := range s.subjects {
		if strings.HasPrefix(subject, prefix) {
			selected = append(selected, versions...)
		}
	}
	return selected, nil
}

// project returns a field of each version.
func project[T any](versions []*version, field func(*version) T) []T {
	values := make([]T, len(versions))
	for i, v := range versions {
		values[i] = field(v)
	}
	return values
}

func subjectOf(v *version) string { return v.subject }
func numberOf(v *version) int32   { return v.number }

// distinctIDs returns the IDs of the versions, ascending.
func distinctIDs(versions []*version) []int32 {
	ids := project(versions, func(v *version) int32 { return v.id })
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (c *call) listSubjects() (any, error) {
	versions, err := c.listVisible(func(s *state) ([]*version, error) {
		versions, err := c.selectByPrefix(s)
		if c.flag("deletedOnly") { // a subject is deleted when all of its versions are
			versions = slices.DeleteFunc(versions, func(v *version) bool {
				return slices.ContainsFunc(s.subjects[v.subject], liveOnly.includes)
			})
		}
		return versions, err
	})
	return paginate(c, slices.Compact(project(versions, subjectOf))), err
}

func (c *call) listSubjectsOfSchema() (any, error) {
	versions, err := c.listVisible(c.selectByID)
	return paginate(c, slices.Compact(project(versions, subjectOf))), err
}

func (c *call) listVersionsOfSchema() (any, error) {
	type subjectVersion struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	versions, err := c.listVisible(c.selectByID)
	return paginate(c, project(versions, func(v *version) subjectVersion { return subjectVersion{v.subject, v.number} })), err
}

func (c *call) listIDsOfGUID() (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	return view(c, func(s *state) (ids []contextID, _ error) {
		versions, err := c.selectByGUID(s)
		for _, id := range distinctIDs(versions) {
			ids = append(ids, contextID{".", id})
		}
		return ids, err
	})
}

// maxListedBytes bounds the schemas in one response.
const maxListedBytes = 32 << 20

func (c *call) listSchemas() (any, error) {
	versions, err := c.listVisible(c.selectByPrefix)
	if err != nil {
		return nil, err
	}
	if c.flag("latestOnly") {
		slices.Reverse(versions)
		versions = slices.CompactFunc(versions, func(a, b *version) bool { return a.subject == b.subject })
		slices.Reverse(versions)
	}
	values := []schemaValue{}
	size := 0
	for _, v := range paginate(c, versions) {
		if size > maxListedBytes {
			return nil, notPermitted.errorf("The schemas exceed %d MiB. List them in parts, with the parameters offset and limit.",
				maxListedBytes>>20)
		}
		value := v.value()
		size += len(value.Text)
		values = append(values, value)
	}
	return values, nil
}

func (c *call) listVersions() (any, error) {
	versions, err := c.listVisible(func(s *state) ([]*version, error) { return s.subjects[c.subject], nil })
	if err == nil && len(versions) == 0 {
		err = newSubjectNotFound(c.subject)
	}
	numbers := project(versions, func(v *version) int32 {
		if v.deleted && c.flag("deletedAsNegative") {
			return -v.number
		}
		return v.number
	})
	return paginate(c, numbers), err
}

func (c *call) describeVersion() (schemaValue, error) {
	v, err := view(c, func(s *state) (*version, error) {
		v, err := s.lookUp(c.subject, c.version, c.visibility())
		if err == nil && c.mayRead(s, v) {
			return v, nil
		}
		return v, cmp.Or(c.authorize(auth.Describe, c.subject), err)
	})
	if err != nil {
		return schemaValue{}, err
	}
	return c.formatVersion(v)
}

func (c *call) formatVersion(v *version) (schemaValue, error) {
	value := v.value()
	err := c.applyFormat(&value.definition)
	return value, err
}

func (c *call) getVersion() (any, error) { return c.describeVersion() }

func (c *call) getVersionText() (any, error) {
	value, err := c.describeVersion()
	return plainText(value.Text), err
}

func (c *call) listReferrers() (any, error) {
	referrers, err := view(c, func(s *state) ([]*version, error) {
		v, err := s.lookUp(c.subject, c.version, withDeleted)
		if err != nil {
			return nil, err
		}
		return c.visibility().filter(s.referrers[v.key()]), nil
	})
	return paginate(c, distinctIDs(referrers)), err
}

// findVersionByMetadata returns the latest version whose metadata has the properties that the query's keys and values name.
func (c *call) findVersionByMetadata() (any, error) {
	keys, values := c.query["key"], c.query["value"]
	if len(keys) != len(values) {
		return nil, badRequest.errorf("The query must have one value parameter for each key parameter.")
	}
	versions, err := c.listVisible(func(s *state) ([]*version, error) { return s.subjects[c.subject], nil })
	if err != nil {
		return nil, err
	}
	if len(versions) == 0 {
		return nil, newSubjectNotFound(c.subject)
	}
	for _, v := range slices.Backward(versions) {
		if hasProperties(v, keys, values) {
			return c.formatVersion(v)
		}
	}
	return nil, schemaNotFound.errorf("Schema not found")
}

func hasProperties(v *version, keys, values []string) bool {
	var m schemaMetadata
	_ = json.Unmarshal(v.Metadata, &m) // without valid metadata, a version has no properties
	for i, key := range keys {
		if value, ok := m.Properties[key]; !ok || value != values[i] {
			return false
		}
	}
	return true
}

func (c *call) describeBuild() (any, error) {
	build := c.registry.opt.Build
	return map[string]string{"version": build.Version, "commitId": build.Commit}, nil
}

func (c *call) describeCluster() (any, error) {
	clusters := map[string]string{
		"kafka-cluster": c.registry.opt.Store.Image().ClusterID(), "schema-registry-cluster": "schema-registry",
	}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}
