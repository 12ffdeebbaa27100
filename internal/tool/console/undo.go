package console

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// undoView says whether the deletion or a trim of a topic can be undone. Both texts are empty if no backup saves the topic's records.
type undoView struct {
	Deletion string `json:"deletion"`
	Trim     string `json:"trim"`
	// IsAssured means that the backup works, and is expected to save all records of the topic.
	IsAssured bool `json:"assured"`

	ifUnsaved string // see client.Undo
}

const (
	trimIsSaved = "The next checkpoint of the backup saves these records, unless a disk needs their space first. " +
		"To undo the trim, restore the checkpoint that the Backup page marks as untrimmed."
	trimIsAtRisk = "The backup has a problem or is behind, so it may lack these records. " +
		"They wait on the disks until the backup has them, unless a disk needs the space."
	deletionWaits = " The records wait on the disks until the backup has them, unless a disk needs the space."
)

func describeUndo(ctx context.Context, c *call) (*undoView, error) {
	return readUndo(ctx, c, c.param("topic"))
}

// readUndo fails if the status of the backup is unavailable, because nothing is known then.
func readUndo(ctx context.Context, c *call, topic string) (*undoView, error) {
	// This call outlasts the broker's probe of a bucket that hangs. client.DescribeUndo gives up sooner, but then finds the probe's result.
	status, err := client.DescribeBackup(ctx, c.adm, topic)
	if errors.Is(err, client.ErrNoBackup) || err == nil && status.State == client.BackupOff {
		return new(undoView), nil
	}
	if err != nil {
		return nil, err
	}
	undo, isKnown := client.DescribeUndo(ctx, c.adm, []string{topic})[topic]
	if !isKnown {
		return nil, errors.New("the status of the backup is unavailable")
	}

	view := &undoView{Deletion: undo.Expected, ifUnsaved: undo.IfUnsaved}
	if status.State != client.BackupFailing && slices.Contains(status.IncludedTopics, topic) {
		view.IsAssured, view.Trim = true, trimIsSaved
	} else {
		// The status does not tell a topic that the backup excludes from one that it cannot save at present.
		configs, _ := readTopicConfigs(ctx, c, []string{topic}, config.BackupEnable.Name, config.RemoteStorageEnable.Name)
		switch values := configs[topic]; {
		case values == nil, status.BackupId == "": // It is not known that the records would wait, or a backup has yet to begin.
			view.Trim = "The backup may lack these records."
		case !config.BackupEnable.In(values) && !config.RemoteStorageEnable.In(values):
			return new(undoView), nil
		default:
			view.Trim = trimIsAtRisk
			if undo.Expected == undo.IfUnsaved {
				view.Deletion += deletionWaits
			}
		}
	}
	if strings.HasSuffix(topic, "-repartition") { // Kafka Streams trims these topics after each commit, so the brokers keep nothing.
		view.Trim = ""
	}
	return view, nil
}
