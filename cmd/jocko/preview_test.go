package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
)

// TestPreviewsAreMarked infers from each name whether it belongs to a preview, because a release would freeze a command, config
// or metric whose mark was forgotten.
func TestPreviewsAreMarked(t *testing.T) {
	previewName := regexp.MustCompile(`^jocko backup\b|^(log\.)?(backup|remote|local)\.|^sasl\.kerberos\.|_(backup|tier|local_log)_`)
	check := func(name, description string) {
		isMarked := strings.Contains(description, "may change in a minor release")
		if want := previewName.MatchString(name); isMarked != want {
			t.Errorf("%s is marked as a preview: %v, want %v", name, isMarked, want)
		}
	}

	_ = walkManCommands(newRoot(), func(cmd *cobra.Command) error {
		check(cmd.CommandPath(), cmd.Long)
		return nil
	})
	for _, keys := range []*config.Set{config.Brokers, config.Topics} {
		for k := range keys.All() {
			if k.Status == config.Supported {
				check(k.Name, k.Doc)
			}
		}
	}
	for _, m := range metrics.All() {
		check(m.Name, m.Help)
	}
}
