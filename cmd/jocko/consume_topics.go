package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/tool/client"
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

// resolvePartitionName returns args unchanged unless they are a single argument that names partitions. It then selects those
// partitions, and returns their topic.
func (c *consume) resolvePartitionName(cmd *cobra.Command, args []string) ([]string, error) {
	name := args[0]
	_, mayBePartition := client.ParsePartitionName(name)
	cannotBeTopic := strings.ContainsAny(name, ":,")
	isPattern := c.regex || strings.HasPrefix(name, "/")
	hasOtherSelection := len(args) > 1 || c.partitions != nil || c.group.ID != "" || c.shareGroup != ""
	if isPattern || hasOtherSelection || !mayBePartition && !cannotBeTopic {
		return args, nil
	}
	selection, err := parseSelection(args)
	if err != nil {
		return nil, &usageError{err}
	}
	err = c.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
		if !cannotBeTopic {
			// Reading destroys nothing, so an existing topic is no reason to fail.
			if _, _, err := client.LookupTopic(ctx, adm, name, nil); !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return nil
			}
		}
		name, c.partitions, err = selection.lookupOneTopic(ctx, adm)
		return err
	})
	return []string{name}, err
}
