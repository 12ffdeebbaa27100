package schemaregistry

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"
)

// SubjectState is a subject's versions and its compatibility level.
type SubjectState struct {
	Versions      []Version // ascending; empty if the subject does not exist
	Compatibility SettingValue
	Err           error // why the other fields are incomplete
}

// ReadOptions configures ReadSubjects.
type ReadOptions struct {
	// WithTexts requests whole versions. Otherwise each version has its number, and the last one also its ID and its type.
	WithTexts bool
	// CheckWanted, if not nil, is called before a subject is read by itself. Its error becomes that of the subject.
	CheckWanted func() error
}

// ReadSubjects returns the state of each subject. A cluster's own registry needs a few requests for thousands of subjects. Confluent's
// API has no such request, so any other registry needs several for each. A subject without versions has an error.
func (c *Client) ReadSubjects(ctx context.Context, subjects []string, o ReadOptions) map[string]*SubjectState {
	states := c.ReadSubjectsTogether(ctx, subjects, o.WithTexts)
	const concurrentRequests = 8
	var requests errgroup.Group
	requests.SetLimit(concurrentRequests)
	for _, subject := range subjects {
		if s := states[subject]; s != nil && (len(s.Versions) > 0 || s.Err != nil) {
			continue
		}
		s := new(SubjectState)
		states[subject] = s
		requests.Go(func() error {
			s.Err = c.readSubject(ctx, subject, o, s)
			return nil
		})
	}
	_ = requests.Wait() // each subject has its own error
	return states
}

// ReadSubjectsTogether is like ReadSubjects, but omits the subjects that would need their own requests. Those are all subjects of an
// external or older registry, and those that were requested together with one that the client may not describe.
func (c *Client) ReadSubjectsTogether(ctx context.Context, subjects []string, withTexts bool) map[string]*SubjectState {
	const subjectsPerRequest = 3000 // even the longest names then fit in a request
	states := make(map[string]*SubjectState, len(subjects))
	maxBytes := 256 << 10 // It grows unless the link is too slow to deliver a larger response within the timeout.
	for c.IsBuiltIn() && len(subjects) > 0 {
		requested := subjects[:min(len(subjects), subjectsPerRequest)]
		var described []struct {
			Versions    []sr.SubjectSchema `json:"versions"`
			Level       string             `json:"compatibilityLevel"`
			IsInherited bool               `json:"inherited"`
		}
		began := time.Now()
		request := map[string]any{"subjects": requested, "withTexts": withTexts, "maxBytes": maxBytes}
		err := c.api.Do(ctx, http.MethodPost, "/jocko/subjects", request, &described)
		if time.Since(began) < c.cluster.Timeout()/16 {
			maxBytes = min(8*maxBytes, maxResponseBytes)
		}
		if err != nil && !errors.As(err, new(*sr.ResponseError)) && !errors.As(err, new(*http.MaxBytesError)) {
			for _, subject := range subjects { // Single requests would fail too, each after a timeout.
				states[subject] = &SubjectState{Err: describeError(err)}
			}
		}
		if err != nil || len(described) == 0 || len(described) > len(requested) {
			break
		}
		for i, d := range described {
			s := &SubjectState{Compatibility: SettingValue{Value: d.Level, Inherited: d.IsInherited}}
			for _, v := range d.Versions {
				s.Versions = append(s.Versions, newVersion(v))
			}
			states[requested[i]] = s
		}
		subjects = subjects[len(described):]
	}
	return states
}

// readSubject fills in s with Confluent's API.
func (c *Client) readSubject(ctx context.Context, subject string, o ReadOptions, s *SubjectState) (err error) {
	if o.CheckWanted != nil {
		if err := o.CheckWanted(); err != nil {
			return err
		}
	}
	if o.WithTexts {
		s.Versions, err = c.GetAll(ctx, subject)
	} else {
		s.Versions, err = c.listVersionsWithLast(ctx, subject)
	}
	if err == nil {
		s.Compatibility, err = c.GetSetting(ctx, Compatibility, subject)
	}
	return err
}

// listVersionsWithLast returns versions that have only their numbers, except for the last.
func (c *Client) listVersionsWithLast(ctx context.Context, subject string) ([]Version, error) {
	numbers, err := c.Versions(ctx, subject)
	if err != nil {
		return nil, err
	}
	versions := make([]Version, len(numbers))
	for i, number := range numbers {
		versions[i] = Version{Subject: subject, Version: number}
	}
	versions[len(versions)-1], err = c.Get(ctx, subject, numbers[len(numbers)-1])
	return versions, err
}
