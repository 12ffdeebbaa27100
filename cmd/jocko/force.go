package main

import (
	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// force is the --force flag, which commands require before they modify an internal topic.
type force bool

func (f *force) addFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar((*bool)(f), "force", false, "allow the operation on internal topics")
}

// check returns an error if a topic is internal and --force is not set. action is the verb for the error message.
func (f force) check(action string, topics ...string) error {
	for _, topic := range topics {
		if !bool(f) && client.IsInternalTopic(topic) {
			return usagef("%s is an internal topic: --force is required to %s it", topic, action)
		}
	}
	return nil
}

// checkConfigs applies check to a config change on a topic.
func (f force) checkConfigs(r client.ConfigResource) error {
	if r.Kind != kmsg.ConfigResourceTypeTopic {
		return nil
	}
	return f.check("alter", r.Name)
}
