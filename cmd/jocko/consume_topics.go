package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/records"
)

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// parseTopics parses topic names and /EXPRESSIONS/. If regex is set, every argument is an expression. Expressions
// must match the whole name.
func parseTopics(args []string, regex bool) (records.TopicSelector, error) {
	var c records.TopicSelector
	for _, w := range args {
		bare := w
		if len(w) > 1 && strings.HasPrefix(w, "/") && strings.HasSuffix(w, "/") {
			bare = w[1 : len(w)-1]
		} else if !regex {
			if !topicName.MatchString(w) {
				return c, fmt.Errorf("invalid topic name %q: put a regular expression between slashes, /%s/", w, w)
			}
			if !slices.Contains(c.Names, w) {
				c.Names = append(c.Names, w)
			}
			continue
		}
		re, err := regexp.Compile("^(?:" + bare + ")$")
		if err != nil {
			return c, fmt.Errorf("invalid regular expression %s", w)
		}
		c.Patterns = append(c.Patterns, re)
	}
	return c, nil
}
