package declared

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AddTopicList adds the topics of a KAFKA_CREATE_TOPICS variable, which the image wurstmeister/kafka introduced. Its
// entries have the form NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]], and may be followed by --config KEY=VALUE. An
// empty separator is a comma. It fails for an invalid entry, and for a topic that r already has. As in that image,
// a topic that exists is never altered.
func (r *Resources) AddTopicList(list, separator string) error {
	if separator == `$'\n'` { // the spelling in that image's documentation
		separator = "\n"
	}
	var errs []error
	for entry := range strings.SplitSeq(strings.Trim(list, `"'`), cmp.Or(separator, ",")) {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		t, err := parseTopicEntry(entry)
		if err == nil && slices.ContainsFunc(r.Topics, func(other Topic) bool { return other.Name == t.Name }) {
			err = errors.New("the topic is declared twice")
		}
		if err == nil {
			err = r.addTopic(t)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", entry, err))
		}
	}
	return errors.Join(errs...)
}

var errTopicEntry = errors.New("want NAME:PARTITIONS:REPLICAS, and optionally :compact")

func parseTopicEntry(entry string) (Topic, error) {
	head, options, _ := strings.Cut(entry, " --config")
	fields := strings.Split(head, ":")
	if len(fields) > 4 || fields[0] == "" {
		return Topic{}, errTopicEntry
	}
	fields = append(fields, "", "", "")
	t := Topic{Name: fields[0], Configs: make(map[string]string), createOnly: true}
	var partitionsErr, replicasErr error
	t.Partitions, partitionsErr = parseCount[int32](fields[1])
	t.Replicas, replicasErr = parseCount[int16](fields[2])
	if partitionsErr != nil || replicasErr != nil {
		return Topic{}, errTopicEntry
	}
	if policy := strings.TrimSpace(fields[3]); policy != "" {
		t.Configs["cleanup.policy"] = policy
	}
	// That image pastes the entry into a command line, which people use to add options.
	for option := range strings.SplitSeq(options, " --config") {
		if key, value, _ := strings.Cut(strings.Trim(option, "= "), "="); key != "" {
			t.Configs[key] = value
		}
	}
	return t, nil
}

// parseCount returns nil for an empty text.
func parseCount[T int16 | int32](text string) (*T, error) {
	if text = strings.TrimSpace(text); text == "" {
		return nil, nil
	}
	n, err := strconv.Atoi(text)
	if int(T(n)) != n {
		return nil, strconv.ErrRange
	}
	return new(T(n)), err
}
