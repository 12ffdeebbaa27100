package main

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/preview"
)

// previewCommands maps the names of top-level commands to the preview that they and all their subcommands belong to.
var previewCommands = map[string]preview.Feature{"backup": preview.OnlineBackup}

// markPreviews marks the previewCommands in their help, from which the manual pages and the CLI reference are generated.
func markPreviews(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if feature, isPreview := previewCommands[cmd.Name()]; isPreview {
			addPreviewNotice(cmd, feature)
			cmd.Short += " (preview)"
		}
	}
}

func addPreviewNotice(cmd *cobra.Command, feature preview.Feature) {
	cmd.Long = cmp.Or(cmd.Long, cmd.Short+".") + "\n\n" + feature.Notice()
	for _, child := range cmd.Commands() {
		addPreviewNotice(child, feature)
	}
}
