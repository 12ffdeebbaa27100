package commitlog

import (
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

func TestMain(m *testing.M) {
	tier.RelaxGC()
	m.Run()
}
