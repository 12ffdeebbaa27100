package registry

import "github.com/travisjeffery/jocko/internal/security/auth"

// A subjectDescription is what Confluent's API needs three requests for, and one more for each version.
type subjectDescription struct {
	Versions    []schemaValue `json:"versions"` // ascending; empty if the subject does not exist
	Level       level         `json:"compatibilityLevel"`
	IsInherited bool          `json:"inherited"` // the subject has no config of its own
}

// describeSubjects describes the subjects in the request, in their order. It stops once the response is large, so the client must
// ask again for the remaining ones. It fails unless the client may describe all of them.
func (c *call) describeSubjects() (any, error) {
	var request struct {
		Subjects  []string `json:"subjects"`
		WithTexts bool     `json:"withTexts"`
		MaxBytes  int      `json:"maxBytes"` // if positive, no further subject follows once the response has about this size
	}
	if err := c.decodeBody(&request); err != nil {
		return nil, err
	}
	for i, text := range request.Subjects {
		subject, err := parseSubject(text)
		if err != nil {
			return nil, err
		}
		if err := c.authorize(auth.Describe, subject); err != nil {
			return nil, err
		}
		request.Subjects[i] = subject
	}
	descriptions := []subjectDescription{}
	// The subjects are read in steps, so that a long list neither delays registrations nor is copied beyond the limit.
	const subjectsPerStep = 100
	for size := 0; len(descriptions) < len(request.Subjects); {
		step := request.Subjects[len(descriptions):min(len(descriptions)+subjectsPerStep, len(request.Subjects))]
		states, err := view(c, func(s *state) ([]storedSubject, error) { return c.selectSubjects(s, step), nil })
		if err != nil {
			return nil, err
		}
		for _, s := range states {
			if request.MaxBytes > 0 && size >= request.MaxBytes {
				return descriptions, nil
			}
			if size, err = s.format(request.WithTexts, size); err != nil && len(descriptions) == 0 {
				return nil, err
			}
			if err != nil {
				return descriptions, nil
			}
			descriptions = append(descriptions, s.subjectDescription)
		}
	}
	return descriptions, nil
}

// A storedSubject is a description whose versions have not been unpacked yet.
type storedSubject struct {
	subjectDescription
	stored []*version
}

func (c *call) selectSubjects(s *state, subjects []string) []storedSubject {
	selected := make([]storedSubject, len(subjects))
	for i, subject := range subjects {
		_, hasConfig := s.configs[subject]
		description := subjectDescription{Versions: []schemaValue{}, Level: s.effectiveConfig(subject).level(), IsInherited: !hasConfig}
		selected[i] = storedSubject{description, c.visibility().filter(s.subjects[subject])}
	}
	return selected
}

// format sets s.Versions, and adds their bytes to the size of the response. It fails if that exceeds maxListedBytes.
func (s *storedSubject) format(withTexts bool, size int) (int, error) {
	const bytesPerValue = 200 // apart from its subject and its text
	size += bytesPerValue
	for _, v := range s.stored {
		value := schemaValue{Subject: v.subject, Version: v.number, ID: v.id, definition: definition{Type: v.Type}}
		if withTexts {
			value = v.value()
		}
		if size += bytesPerValue + len(value.Subject) + len(value.Text); size > maxListedBytes {
			return size, notPermitted.errorf("The schemas of subject %s exceed %d MiB. Request its versions singly.", v.subject, maxListedBytes>>20)
		}
		s.Versions = append(s.Versions, value)
	}
	return size, nil
}
