package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/tool/declared"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

func (a *API) apply(r *http.Request) (any, error) {
	text, err := textfile.Decode(io.ReadAll(r.Body))
	if err != nil {
		return nil, err
	}
	if json.Valid(text) {
		text, _ = json.Marshal(normalize("", text)) // it consists of valid JSON
	}
	resources, err := declared.ParseForTest(text, os.Environ())
	if err != nil {
		return nil, err
	}
	if err := a.checkMajority(); err != nil {
		return nil, err
	}
	a.changeMu.Lock()
	defer a.changeMu.Unlock()
	ctx, cancel := withTimeout(r.Context(), defaultTimeout)
	defer cancel()
	if err := a.applyResources(ctx, resources); err != nil {
		return nil, err
	}
	var topics []string
	for _, t := range resources.Topics {
		topics = append(topics, t.Name)
	}
	return empty{}, a.awaitMetadata(ctx, topics...)
}

func (a *API) applyResources(ctx context.Context, resources *declared.Resources) error {
	adm, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer adm.Close()
	plan, err := declared.NewPlan(ctx, adm, schemaregistry.ForCluster(adm), resources, a.comparePassword, declared.NewCopies())
	if err != nil {
		return err
	}
	_, err = plan.Validate(ctx)
	if err := errors.Join(append(plan.Conflicts, err)...); err != nil {
		return err
	}
	_, err = plan.Apply(ctx)
	return err
}

type topicDeletion struct {
	wait
	Topic string `json:"topic"`
}

func (a *API) serveDeleteTopic(r *http.Request, body topicDeletion) (any, error) {
	return empty{}, a.DeleteTopic(r.Context(), body.Topic)
}

// comparePassword avoids setting an unchanged password, which would end the user's sessions.
func (a *API) comparePassword(_ context.Context, u declared.User, mechanism string) (bool, error) {
	img, err := a.latestImage()
	if err != nil {
		return false, err
	}
	credential := img.SCRAMCredential(u.Name, sasl.SCRAMType(mechanism))
	return credential != nil && sasl.HasPassword(credential, u.Password), nil
}

// normalize prepares the JSON value of a key for the YAML parser, which rejects null and some of JSON's escapes. It also
// accepts a schema as an object.
func normalize(key string, value json.RawMessage) any {
	var text string
	var list []json.RawMessage
	var object map[string]json.RawMessage
	switch {
	case json.Unmarshal(value, &text) == nil:
		return text
	case key == "schema":
		return string(value)
	case json.Unmarshal(value, &list) == nil:
		elements := make([]any, len(list))
		for i := range list {
			elements[i] = normalize("", list[i])
		}
		return elements
	case json.Unmarshal(value, &object) == nil:
		fields := make(map[string]any)
		for key, value := range object {
			if string(value) != "null" {
				fields[key] = normalize(key, value)
			}
		}
		return fields
	}
	return value
}
