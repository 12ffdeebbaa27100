package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// TopicAlteration is a change of topics' configs, of their number of partitions, or of both.
type TopicAlteration struct {
	Partitions int32 // the new total, or 0 to add none
	Set        map[string]string
	Unset      []string
}

// Execute makes the change, and returns the brokers' errors and warnings by topic. It changes no topic for which the cluster
// rejects a part of the change, so that a failed command has not shortened a retention. It fails if a request does.
func (a TopicAlteration) Execute(ctx context.Context, adm Client, topics []string, validateOnly bool,
) (failed map[string]error, warnings map[string]string, err error) {
	failed, warnings = make(map[string]error), make(map[string]string)
	hasConfigs := len(a.Set)+len(a.Unset) > 0
	if hasConfigs && !validateOnly {
		if err := a.addPartitions(ctx, adm, topics, true, failed, warnings); err != nil {
			return nil, nil, err
		}
	}
	if topics = omitFailed(topics, failed); hasConfigs && len(topics) > 0 {
		rejected, err := AlterTopicConfigs(ctx, adm, topics, a.Set, a.Unset, validateOnly)
		if err != nil {
			return nil, nil, err
		}
		maps.Copy(failed, rejected)
	}
	topics = omitFailed(topics, failed)
	err = a.addPartitions(ctx, adm, topics, validateOnly, failed, warnings)
	if hasConfigs && !validateOnly {
		err = noteChangedConfigs(err)
		for _, topic := range topics {
			failed[topic] = noteChangedConfigs(failed[topic])
		}
	}
	return failed, warnings, err
}

func omitFailed(topics []string, failed map[string]error) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return failed[topic] != nil })
}

func noteChangedConfigs(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the configs were changed, but adding the partitions failed: %w", err)
}

// addPartitions adds the broker's errors to failed, and its messages to warnings.
func (a TopicAlteration) addPartitions(ctx context.Context, adm Client, topics []string, validateOnly bool,
	failed map[string]error, warnings map[string]string,
) error {
	if a.Partitions == 0 || len(topics) == 0 {
		return nil
	}
	update := adm.UpdatePartitions
	if validateOnly {
		update = adm.ValidateUpdatePartitions
	}
	responses, err := update(ctx, int(a.Partitions), topics...)
	for topic, r := range responses {
		if r.Err != nil {
			failed[topic] = WithMessage(r.Err, r.ErrMessage)
		} else {
			warnings[topic] = r.ErrMessage
		}
	}
	return err
}
