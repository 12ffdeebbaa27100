package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// maxListedSubjects bounds the response that lists subjects. A search finds the others.
const maxListedSubjects = 1000

// decoderFor returns the decoder of a session. The cluster's registry authorizes each schema, so users share none.
func (c *Console) decoderFor(s *session) *schemaregistry.Decoder {
	if c.opt.Registry != nil {
		return c.decoder
	}
	s.decoderOnce.Do(func() {
		// A schema may still be loading when the call that needed it has released its client.
		s.decoder = c.decoder.Fork(schemaregistry.ForConnector(func(ctx context.Context) (client.Client, func(), error) {
			adm, err := s.acquire(ctx)
			return adm, s.release, err
		}))
	})
	return s.decoder
}

// registry returns the external registry or else the cluster's own, with the user's credentials.
func (c *call) registry() *schemaregistry.Client {
	if external := c.session.opt.Registry; external != nil {
		return external
	}
	return schemaregistry.ForCluster(c.adm)
}

// mayChangeSchemas is false if a change would have the console's credentials instead of those of the user who logged in.
func (c *call) mayChangeSchemas() bool {
	return c.session.opt.Registry == nil || c.session.mechanism == nil
}

// keepReadable removes the subjects whose topics the user may not describe, unless the registry checks that itself.
func (c *call) keepReadable(ctx context.Context, subjects []string) ([]string, error) {
	if c.mayChangeSchemas() {
		return subjects, nil
	}
	var topics []string
	for _, subject := range subjects {
		topics = append(topics, schemaregistry.TopicOf(subject))
	}
	hidden, err := client.FindHiddenTopics(ctx, c.adm, topics)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(subjects, func(subject string) bool { return hidden[schemaregistry.TopicOf(subject)] }), nil
}

// checkSchemaRead fails if a subject is missing, or keepReadable would remove it.
func (c *call) checkSchemaRead(ctx context.Context, subject string) error {
	if subject == "" {
		return invalidf("the subject is missing")
	}
	readable, err := c.keepReadable(ctx, []string{subject})
	if err == nil && len(readable) == 0 {
		return statusErrorf(http.StatusForbidden, "you need the DESCRIBE permission on the topic of this subject")
	}
	return err
}

// checkSchemaChange fails unless the user may attempt to change a subject.
func (c *call) checkSchemaChange(subject string) error {
	switch {
	case !c.mayChangeSchemas():
		return statusErrorf(http.StatusForbidden, "the console cannot change schemas in an external "+
			"registry, because that registry cannot check the permissions of the console's users")
	case subject == "":
		return invalidf("the subject is missing")
	}
	return nil
}

// statusOfRegistry returns the HTTP status for a registry's error. Like statusOf, it never returns 401.
func statusOfRegistry(r *sr.ResponseError) int {
	switch r.StatusCode {
	case http.StatusForbidden, http.StatusNotFound:
		return r.StatusCode
	case http.StatusBadRequest, http.StatusConflict, http.StatusUnprocessableEntity, http.StatusRequestEntityTooLarge:
		return http.StatusBadRequest
	}
	return http.StatusBadGateway
}

type subjectList struct {
	Subjects   []string `json:"subjects"`
	Total      int      `json:"total"`      // that match, including those that are not listed
	Changeable bool     `json:"changeable"` // see mayChangeSchemas
}

// listSubjects returns the subjects that contain the parameter search, in any case, or those of the parameter topic.
func listSubjects(ctx context.Context, c *call) (*subjectList, error) {
	subjects, err := c.registry().Subjects(ctx)
	if err != nil {
		return nil, err
	}
	search := strings.ToLower(c.param("search"))
	topic := c.param("topic")
	subjects = slices.DeleteFunc(subjects, func(subject string) bool {
		return !strings.Contains(strings.ToLower(subject), search) || topic != "" && schemaregistry.TopicOf(subject) != topic
	})
	subjects, err = c.keepReadable(ctx, subjects)
	return &subjectList{subjects[:min(len(subjects), maxListedSubjects)], len(subjects), c.mayChangeSchemas()}, err
}

// subjectSummary describes the latest version of a subject. If Error is set, other fields may be empty.
type subjectSummary struct {
	Type          string                      `json:"type"`
	Version       int                         `json:"version"`
	Compatibility schemaregistry.SettingValue `json:"compatibility"`
	Error         string                      `json:"error,omitempty"`
}

func summarizeSubjects(ctx context.Context, c *call, subjects []string) (map[string]*subjectSummary, error) {
	subjects, err := c.keepReadable(ctx, subjects)
	if err != nil {
		return nil, err
	}
	summaries := make(map[string]*subjectSummary)
	for subject, state := range c.registry().ReadSubjects(ctx, subjects, schemaregistry.ReadOptions{CheckWanted: c.attended.Err}) {
		summary := &subjectSummary{Compatibility: state.Compatibility}
		summaries[subject] = summary
		if len(state.Versions) > 0 {
			latest := state.Versions[len(state.Versions)-1]
			summary.Type, summary.Version = latest.Type, latest.Version
		}
		if state.Err != nil {
			summary.Error = client.ErrorText(state.Err)
		}
	}
	return summaries, c.attended.Err()
}

type schemaLocation struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// locateSchema returns a version that has the parameter id, if possible in the parameter subject.
func locateSchema(ctx context.Context, c *call) (*schemaLocation, error) {
	id, err := strconv.Atoi(c.param("id"))
	if err != nil {
		return nil, invalidf("invalid schema ID %q", c.param("id"))
	}
	return c.findReadableVersion(ctx, id, c.param("subject"))
}

func (c *call) findReadableVersion(ctx context.Context, id int, preferred string) (*schemaLocation, error) {
	versions, err := c.registry().FindVersions(ctx, id)
	if err != nil {
		return nil, err
	}
	subjects, err := c.keepReadable(ctx, slices.Sorted(maps.Keys(versions)))
	if err != nil {
		return nil, err
	}
	if len(subjects) == 0 {
		return nil, statusErrorf(http.StatusNotFound, "the schema with ID %d was deleted, or you lack the permission to see its subjects", id)
	}
	subject := subjects[max(slices.Index(subjects, preferred), 0)]
	return &schemaLocation{subject, versions[subject]}, nil
}

// topicSchemas reports which of the subjects TOPIC-key and TOPIC-value exist.
type topicSchemas struct {
	Key   bool `json:"key"`
	Value bool `json:"value"`
}

// findTopicSchemas does not list the subjects, because a list silently omits those that the registry denies.
func findTopicSchemas(ctx context.Context, c *call) (found topicSchemas, err error) {
	topic := c.param("topic")
	if err := c.checkSchemaRead(ctx, topic+"-value"); err != nil {
		return found, err
	}
	if found.Key, err = c.registry().HasSubject(ctx, topic+"-key"); err != nil {
		return found, err
	}
	found.Value, err = c.registry().HasSubject(ctx, topic+"-value")
	return found, err
}

// generateSample returns JSON as a string, so that the browser does not round its numbers.
func generateSample(ctx context.Context, c *call, in schemaregistry.Selector) (_ string, err error) {
	if in.ID == 0 {
		err = c.checkSchemaRead(ctx, in.Subject)
	} else if !c.mayChangeSchemas() {
		_, err = c.findReadableVersion(ctx, in.ID, "")
	}
	if err != nil {
		return "", err
	}
	encoder, err := c.registry().NewEncoder(ctx, in)
	if err != nil {
		return "", err
	}
	sample, err := encoder.Sample()
	if err != nil {
		return "", invalidf("%v", err)
	}
	return sample, nil
}

type subjectView struct {
	Versions      []int                       `json:"versions"`
	Selected      schemaregistry.Version      `json:"selected"` // its text is formatted
	Compatibility schemaregistry.SettingValue `json:"compatibility"`
	Mode          schemaregistry.SettingValue `json:"mode"`
	Diff          string                      `json:"diff"` // unified
	Changeable    bool                        `json:"changeable"`
}

// describeSubject returns the version of a subject that the parameter version selects, by default the latest. If the
// parameter from is another version, it also returns the changes since that.
func describeSubject(ctx context.Context, c *call) (_ *subjectView, err error) {
	registry := c.registry()
	subject := c.param("subject")
	if err := c.checkSchemaRead(ctx, subject); err != nil {
		return nil, err
	}
	get := func(param string) (_ schemaregistry.Version, err error) {
		version := schemaregistry.Latest
		if c.param(param) != "" {
			if version, err = schemaregistry.ParseVersion(c.param(param)); err != nil {
				return schemaregistry.Version{}, invalidf("%v", err)
			}
		}
		return registry.Get(ctx, subject, version)
	}
	v := &subjectView{Changeable: c.mayChangeSchemas()}
	if v.Selected, err = get("version"); err != nil {
		return nil, err
	}
	if c.param("from") != "" {
		old, err := get("from")
		if err != nil {
			return nil, err
		}
		v.Diff = schemaregistry.Diff(fmt.Sprint("version ", old.Version), old.Definition,
			fmt.Sprint("version ", v.Selected.Version), v.Selected.Definition)
	}
	v.Selected.Text = v.Selected.Format()
	if v.Versions, err = registry.Versions(ctx, subject); err != nil {
		return nil, err
	}
	if v.Compatibility, err = registry.GetSetting(ctx, schemaregistry.Compatibility, subject); err != nil {
		return nil, err
	}
	v.Mode, err = registry.GetSetting(ctx, schemaregistry.Mode, subject)
	return v, err
}

type newSchema struct {
	Subject    string   `json:"subject"`
	Type       string   `json:"type"`
	Schema     string   `json:"schema"`
	References []string `json:"references"` // as for `jocko schema register --reference`
}

// parse validates the request. The error has status 400.
func (in newSchema) parse() (d schemaregistry.Definition, err error) {
	d.Text = in.Schema
	if in.Subject == "" {
		return d, invalidf("the subject is missing")
	}
	if err := client.CheckNewName("subject", in.Subject); err != nil {
		return d, invalidf("%v", err)
	}
	if d.Type, err = schemaregistry.ParseType(in.Type, ""); err != nil {
		return d, invalidf("type: %v", err)
	}
	if d.References, err = schemaregistry.ParseReferences(in.References); err != nil {
		return d, invalidf("references: %v", err)
	}
	return d, nil
}

func checkSchema(ctx context.Context, c *call, in newSchema) (schemaregistry.Verdict, error) {
	d, err := in.parse()
	if err != nil {
		return schemaregistry.Verdict{}, err
	}
	if err := c.checkSchemaRead(ctx, in.Subject); err != nil {
		return schemaregistry.Verdict{}, err
	}
	return c.registry().Check(ctx, in.Subject, d)
}

type registeredSchema struct {
	Version int `json:"version"`
	ID      int `json:"id"`
}

func registerSchema(ctx context.Context, c *call, in newSchema) (*registeredSchema, error) {
	if err := c.checkSchemaChange(in.Subject); err != nil {
		return nil, err
	}
	d, err := in.parse()
	if err != nil {
		return nil, err
	}
	v, err := c.registry().Register(ctx, in.Subject, d)
	return &registeredSchema{v.Version, v.ID}, err
}

type compatibilityChange struct {
	Subject string `json:"subject"`
	Level   string `json:"level"` // default removes the override
}

func setCompatibility(ctx context.Context, c *call, in compatibilityChange) (struct{}, error) {
	if err := c.checkSchemaChange(in.Subject); err != nil {
		return struct{}{}, err
	}
	level, err := schemaregistry.Compatibility.Parse(in.Level)
	if err != nil {
		return struct{}{}, invalidf("level: %v", err)
	}
	return struct{}{}, c.registry().Set(ctx, schemaregistry.Compatibility, in.Subject, level, false)
}

func deleteSchemas(ctx context.Context, c *call, in schemaregistry.Deletion) (struct{}, error) {
	if err := c.checkSchemaChange(in.Subject); err != nil {
		return struct{}{}, err
	}
	if in.Version < 0 {
		return struct{}{}, invalidf("the version must not be negative")
	}
	_, err := c.registry().Delete(ctx, in)
	return struct{}{}, err
}

// encodeData encodes the JSON text of a key or a value, as part says, unless selector is nil or the data is null.
func encodeData(ctx context.Context, c *call, part string, selector *schemaregistry.Selector, text []byte) ([]byte, error) {
	if selector == nil || text == nil {
		return text, nil
	}
	encoder, err := c.registry().NewEncoder(ctx, *selector)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", part, err)
	}
	data, err := encoder.Encode(text)
	if err != nil {
		return nil, invalidf("%s: %v", part, err)
	}
	return data, nil
}
