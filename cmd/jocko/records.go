package main

import "github.com/spf13/cobra"

func newRecords() *cobra.Command {
	return commandGroup("records", "Delete records", newRecordsTrim())
}
