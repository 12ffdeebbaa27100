package chaos

import (
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestFileDescriptorExhaustion temporarily leaves a broker without free file descriptors. Requests that need one
// must wait or fail with a retriable error, and the broker must recover without a restart.
func TestFileDescriptorExhaustion(t *testing.T) {
	tier.Integration(t)
	p := NewProcess(t, t.TempDir(), nil)
	p.Start()
	c, err := p.dial()
	Must(t, err)
	defer c.Close()
	var all []Partition
	for i := range 20 {
		all = append(all, TP("few", int32(i)))
	}
	Must(t, c.CreateTopic("few", 20, map[string]string{"segment.bytes": "1048576"}))
	results, err := c.sendOne(all[:10]) // their files stay open
	Must(t, err)
	for _, err := range results {
		Must(t, err)
	}
	pid := p.cmd.Process.Pid
	var before unix.Rlimit
	Must(t, unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &before))
	// Under a higher limit, a checkpoint that is being written could free its descriptor. Those that are open remain usable.
	none := unix.Rlimit{Cur: 0, Max: before.Max}
	Must(t, unix.Prlimit(pid, unix.RLIMIT_NOFILE, &none, nil))

	results, err = c.sendOne(all)
	Must(t, err)
	for tp, err := range results {
		want := error(nil)
		if tp.Index >= 10 {
			want = protocol.ErrKafkaStorageError
		}
		if err != want {
			t.Errorf("without a file descriptor, %v returned %v", tp, err)
		}
	}
	created := make(chan error, 1)
	go func() { created <- c.CreateTopic("made", 3, nil) }()
	other, err := p.dial() // waits in the accept backlog
	Must(t, err)
	defer other.Close()
	time.Sleep(6 * time.Second) // checkpoints are due every 5 s

	Must(t, unix.Prlimit(pid, unix.RLIMIT_NOFILE, &before, nil))
	Must(t, <-created)
	_, err = other.partitions()
	Must(t, err)
	all = append(all, TP("made", 0), TP("made", 1), TP("made", 2))
	for began := time.Now(); len(all) > 0; time.Sleep(20 * time.Millisecond) {
		all = p.produceEach(all)
		if time.Since(began) > 10*time.Second {
			t.Fatalf("%v still reject writes after file descriptors were freed:\n%s", all, Tail(p.Log.String()))
		}
	}
	if log := p.Log.String(); strings.Contains(log, "offline") {
		t.Errorf("a partition or log directory went offline:\n%s", Tail(log))
	}
}
