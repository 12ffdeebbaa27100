package commitlog

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

func TestDeletedPartitionsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opt := testOptions("/data")
		d := openDirs(t, vfs.NewVolatile(), opt)
		for i := range maxStaleEntries {
			if err := d.Delete(createLog(t, d, fmt.Sprint("t", i), opt.Config)); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		d.dirs[0].checkpointer.run(ctx, time.Second)
		if n := len(d.dirs[0].staleEntries); n != 0 {
			t.Errorf("%d deleted partitions remain after a checkpoint, want 0", n)
		}
	})
}
