package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// caseInsensitiveFS finds a file with a lower-case name under any spelling.
type caseInsensitiveFS struct{ vfs.FS }

func (c caseInsensitiveFS) Stat(name string) (vfs.Info, error) {
	return c.FS.Stat(strings.ToLower(name))
}

func TestTopicsThatDifferOnlyInCase(t *testing.T) {
	for name, c := range map[string]struct {
		fs   vfs.FS
		want error
	}{
		"case-sensitive":   {vfs.NewVolatile(), nil},
		"case-insensitive": {caseInsensitiveFS{vfs.NewVolatile()}, kerr.InvalidTopicException},
	} {
		t.Run(name, func(t *testing.T) {
			adm := kadm.NewClient(client(t, run(t, Env{FS: c.fs}, nil)))
			created, err := adm.CreateTopics(testContext(t), 1, 1, nil, "orders", "Orders")
			if err != nil || created["orders"].Err != nil || !errors.Is(created["Orders"].Err, c.want) {
				t.Errorf("in one request: got %v, %v; want %v for Orders", created, err, c.want)
			}
			later, err := adm.CreateTopic(testContext(t), 1, 1, nil, "ORDERS")
			if !errors.Is(err, c.want) || err != nil && !strings.Contains(later.ErrMessage, "differs only in case") {
				t.Errorf("in a later request: got %v (%s), want %v", err, later.ErrMessage, c.want)
			}
		})
	}
}
