package raft

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/travisjeffery/jocko/test/tier"
)

func TestMain(m *testing.M) {
	tier.RelaxGC()
	goleak.VerifyTestMain(m)
}
