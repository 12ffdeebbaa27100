package upgrade_test

import (
	"errors"
	"fmt"
	"os"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// hiddenTopic names two topics in the fixtures from jocko.version 9 on: a deleted one, and a namesake whose first record is trimmed. The
// bucket has no record of either.
const hiddenTopic = "hidden"

// fillHidden takes the bucket away, and returns the function that brings it back.
func (b *broker) fillHidden(bucket string) (endOutage func()) {
	must(b.t, os.Rename(bucket, bucket+".away"))
	create := func(first string) {
		b.CreateTopic(hiddenTopic, 1)
		records := []*kgo.Record{{Topic: hiddenTopic, Value: []byte(first)}, {Topic: hiddenTopic, Value: []byte("second")}}
		must(b.t, b.client("admin").ProduceSync(b.ctx, records...).FirstErr())
	}
	create("deleted")
	b.DeleteTopic(hiddenTopic)
	create("trimmed")
	trimmed, err := b.admin.DeleteRecords(b.ctx, kadm.Offsets{hiddenTopic: {0: {Topic: hiddenTopic, At: 1}}})
	must(b.t, errors.Join(err, trimmed.Error()))
	return func() { must(b.t, os.Rename(bucket+".away", bucket)) }
}

// checkHidden restores the hidden records of fillHidden.
func (b *broker) checkHidden() {
	listing, err := client.SendBackupOperation[*protocol.ListBackupResponse](b.ctx, b.admin, new(protocol.ListBackupRequest))
	must(b.t, err)
	var untrimmed int64
	for _, c := range listing.Checkpoints {
		if c.IsUntrimmed {
			untrimmed = max(untrimmed, c.Number)
		}
	}
	for want, checkpoint := range map[string]int64{"deleted": 0, "trimmed": untrimmed} {
		b.eventually(func() error {
			restore := &protocol.RestoreTopicsRequest{Topics: []string{hiddenTopic}, NewName: "was-" + want, Checkpoint: checkpoint}
			if _, err := client.SendBackupOperation[*protocol.RestoreTopicsResponse](b.ctx, b.admin, restore); err != nil {
				return err
			}
			records, err := b.read(restore.NewName, 0, kgo.ReadCommitted())
			if err == nil && (len(records) != 2 || string(records[0].Value) != want) {
				err = fmt.Errorf("%s has %d records, want %q and another", restore.NewName, len(records), want)
			}
			return err
		})
	}
}
