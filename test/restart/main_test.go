package restart

import (
	"testing"

	"github.com/travisjeffery/jocko/test/chaos"
)

func TestMain(m *testing.M) { chaos.Main(m) }
