package records

import "testing"

func TestStartOffset(t *testing.T) {
	for _, test := range []struct{ committed, start, end, reset, want int64 }{
		{-1, 0, 10, 0, 0},
		{-1, 0, 10, 10, 10},
		{-1, 0, 10, -1, 10},
		{5, 0, 10, 0, 5},
		{10, 0, 10, 0, 10},
		{11, 0, 10, 0, 0},
		{4, 5, 10, 5, 5},
		{0, 0, 0, 0, 0},
	} {
		if got := startOffset(test.committed, test.start, test.end, test.reset); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}
