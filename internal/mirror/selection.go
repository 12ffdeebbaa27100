package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// settings are a mirror's record with its patterns compiled.
type settings struct {
	*protocol.MirrorRecord
	topics, groups filter
}

// A filter selects names. Without include patterns, it selects all that it does not exclude.
type filter struct{ include, exclude []*regexp.Regexp }

// compileSettings fails for an invalid pattern.
func compileSettings(r *protocol.MirrorRecord) (s *settings, err error) {
	s = &settings{MirrorRecord: r}
	if s.topics, err = compileFilter(r.IncludeTopics, r.ExcludeTopics); err != nil {
		return nil, err
	}
	s.groups, err = compileFilter(r.IncludeGroups, r.ExcludeGroups)
	return s, err
}

func compileFilter(include, exclude []string) (filter, error) {
	var compiled []*regexp.Regexp
	for _, pattern := range slices.Concat(include, exclude) {
		re, err := regexp.Compile(pattern)
		if err != nil {
			return filter{}, fmt.Errorf("%q is not a regular expression, such as 'orders.*': %w", pattern, err)
		}
		re.Longest()
		compiled = append(compiled, re)
	}
	return filter{compiled[:len(include)], compiled[len(include):]}, nil
}

func matchesWhole(re *regexp.Regexp, name string) bool { return re.FindString(name) == name }

func (f filter) selects(name string) bool {
	matches := func(re *regexp.Regexp) bool { return matchesWhole(re, name) }
	return (len(f.include) == 0 || slices.ContainsFunc(f.include, matches)) && !slices.ContainsFunc(f.exclude, matches)
}

// isReserved reports whether a topic belongs to the source's brokers, as __remote_log_metadata does. An include pattern that
// begins in the same way selects it nonetheless.
func (s *settings) isReserved(topic string) bool {
	requests := func(re *regexp.Regexp) bool { return strings.HasPrefix(re.String(), "__") && matchesWhole(re, topic) }
	return metadata.IsInternal(topic) || strings.HasPrefix(topic, "__") && !slices.ContainsFunc(s.topics.include, requests)
}

func (s *settings) hasPromoted(topic string) bool {
	_, found := slices.BinarySearch(s.PromotedTopics, topic)
	return found
}

// findMirrored returns the record of a topic that is in this mirror, or nil.
func (s *settings) findMirrored(img *metadata.Image, topic string) *protocol.MirroredTopicRecord {
	if t := img.Topic(topic); t != nil {
		if r := img.MirroredTopic(t.ID); r != nil && r.Mirror == s.Name {
			return r
		}
	}
	return nil
}

// selectsTopic reports whether the mirror copies a topic of the source. Patterns decide only whether a copy begins.
func (s *settings) selectsTopic(img *metadata.Image, topic string) bool {
	return s.findMirrored(img, topic) != nil || s.beginsCopyOf(topic)
}

// beginsCopyOf reports whether the mirror would start to copy a topic of the source that it does not have yet.
func (s *settings) beginsCopyOf(topic string) bool {
	return s.topics.selects(topic) && !s.isReserved(topic) && !s.hasPromoted(topic)
}

// SelectNewTopics returns those topics of a source whose copy a mirror with the given patterns would begin. It fails for an
// invalid pattern.
func SelectNewTopics(include, exclude, topics []string) ([]string, error) {
	s, err := compileSettings(&protocol.MirrorRecord{IncludeTopics: include, ExcludeTopics: exclude})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !s.beginsCopyOf(name) }), nil
}

// selectTopics returns the sorted names of the source's topics that the mirror copies.
func (s *settings) selectTopics(img *metadata.Image, view *sourceView) []string {
	return slices.DeleteFunc(sortedKeys(view.topics), func(name string) bool { return !s.selectsTopic(img, name) })
}

// allowAdoption lets the mirror take over the writable local topics that it selects now, and returns their names.
func (s *settings) allowAdoption(img *metadata.Image, view *sourceView) (names []string) {
	s.AdoptableTopicIds = nil
	for _, name := range s.selectTopics(img, view) {
		if t := img.Topic(name); s.Adopt && t != nil && !img.IsBeingCopied(t.ID) {
			s.AdoptableTopicIds = append(s.AdoptableTopicIds, t.ID)
			names = append(names, name)
		}
	}
	return names
}

// forgetPromotion lets the mirror copy a topic again. It does not modify the record's slices.
func (s *settings) forgetPromotion(topic string) {
	s.PromotedTopics = slices.DeleteFunc(slices.Clone(s.PromotedTopics), func(name string) bool { return name == topic })
	s.PromotedEnds = slices.DeleteFunc(slices.Clone(s.PromotedEnds), func(e protocol.MirrorRecordPromotedEnd) bool { return e.Topic == topic })
}

// resolveTopics returns the named topics or, for none, all of the mirror's, in name order. It fails if one is not in the mirror.
func (s *settings) resolveTopics(img *metadata.Image, names []string) (topics []*metadata.Topic, err error) {
	for _, name := range names {
		switch {
		case s.hasPromoted(name):
			return nil, rejectf("Topic %s has already been promoted.", name)
		case s.findMirrored(img, name) == nil:
			return nil, rejectf("Topic %s is not in mirror %s.", name, s.Name)
		}
	}
	for t := range img.MirroredTopics(s.Name) {
		if len(names) == 0 || slices.Contains(names, t.Name) {
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	return topics, nil
}

// listMirrored returns the topics that are not promoted yet, in name order.
func (s *settings) listMirrored(img *metadata.Image) []*metadata.Topic {
	topics, _ := s.resolveTopics(img, nil) // only a name can fail
	return topics
}

func namesOf(topics []*metadata.Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}
