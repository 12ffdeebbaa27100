package schemaregistry

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
)

// A Setting has a global value, which a subject can override. Functions take the subject "" for the global value.
type Setting struct {
	Name   string   // also that of its field in a request
	Values []string // in upper case

	path, responseField string
}

const (
	modeReadWrite = "READWRITE"
	modeImport    = "IMPORT"
)

// The settings of a registry.
var (
	Compatibility = &Setting{
		Name:   "compatibility",
		Values: []string{"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"},
		path:   "/config", responseField: "compatibilityLevel",
	}
	Mode = &Setting{
		Name: "mode", Values: []string{modeReadWrite, "READONLY", "READONLY_OVERRIDE", modeImport},
		path: "/mode", responseField: "mode",
	}
)

// Default is the value that removes a subject's override, or resets the global value.
const Default = "DEFAULT"

// Parse returns Default or one of the setting's values, which text may have in any case. It fails for any other text.
func (s *Setting) Parse(text string) (string, error) {
	value := strings.ToUpper(strings.ReplaceAll(text, "-", "_"))
	if value != Default && !slices.Contains(s.Values, value) {
		return "", fmt.Errorf("want %s or default, not %q", strings.ToLower(strings.Join(s.Values, ", ")), text)
	}
	return value, nil
}

// SettingValue is the value that applies to a subject.
type SettingValue struct {
	Value     string `json:"value"`
	Inherited bool   `json:"inherited"` // it is the global value, because the subject has no override
}

// request calls a setting's resource. Package sr has methods for that, but they cannot represent every mode.
func (c *Client) request(ctx context.Context, method string, s *Setting, subject string, body any) (value string, _ error) {
	if subject == "." || subject == ".." { // the path would name another resource
		return "", fmt.Errorf("%q is not a valid subject", subject)
	}
	path := s.path
	if subject != "" {
		path += "/" + url.PathEscape(subject)
	}
	var response any
	err := c.api.Do(ctx, method, path, body, &response)
	fields, _ := response.(map[string]any)
	value, _ = fields[s.responseField].(string)
	return value, describeError(err)
}

func isNotOverridden(err error) bool {
	return hasCode(err, sr.ErrSubjectNotFound, sr.ErrSubjectLevelCompatibilityNotConfigured, sr.ErrSubjectLevelModeNotConfigured)
}

// GetSetting returns the value that applies to a subject, which need not exist.
func (c *Client) GetSetting(ctx context.Context, s *Setting, subject string) (SettingValue, error) {
	value, err := c.request(ctx, http.MethodGet, s, subject, nil)
	if subject == "" || err == nil && value != "" || err != nil && !isNotOverridden(err) {
		return SettingValue{Value: value}, err
	}
	value, err = c.request(sr.WithParams(ctx, sr.DefaultToGlobal), http.MethodGet, s, subject, nil)
	return SettingValue{Value: value, Inherited: true}, err
}

// Set changes a setting to a result of Setting.Parse. The mode IMPORT fails if there are schemas, unless force is set.
func (c *Client) Set(ctx context.Context, s *Setting, subject, value string, force bool) error {
	if value == Default {
		if _, err := c.request(ctx, http.MethodDelete, s, subject, nil); !isNotOverridden(err) {
			return err
		}
		return nil
	}
	if force {
		ctx = sr.WithParams(ctx, sr.Force)
	}
	_, err := c.request(ctx, http.MethodPut, s, subject, map[string]string{s.Name: value})
	return err
}

// CheckSet is the dry run of Set. It returns the error that it predicts.
func (c *Client) CheckSet(ctx context.Context, s *Setting, subject, value string, force bool) error {
	current, err := c.GetSetting(ctx, Mode, subject)
	if err != nil {
		return err
	}
	if s != Mode && current.Value != modeReadWrite && current.Value != modeImport {
		return newModeError(subject, current.Value)
	}
	if value == modeImport && current.Value != modeImport && !force {
		subjects, err := c.Subjects(ctx)
		if err != nil {
			return err
		}
		if subject == "" && len(subjects) > 0 || slices.Contains(subjects, subject) {
			return fmt.Errorf("the mode %s must be forced (--force), because schemas already exist", modeImport)
		}
	}
	return c.checkPermission(ctx, subject, kmsg.ACLOperationAlterConfigs)
}

// checkMode fails unless a subject has one of the modes.
func (c *Client) checkMode(ctx context.Context, subject string, modes ...string) error {
	mode, err := c.GetSetting(ctx, Mode, subject)
	if err == nil && !slices.Contains(modes, mode.Value) {
		return newModeError(subject, mode.Value)
	}
	return err
}

func newModeError(subject, mode string) error {
	if subject == "" {
		return fmt.Errorf("the registry is in the mode %s", mode)
	}
	return fmt.Errorf("subject %s is in the mode %s", subject, mode)
}
