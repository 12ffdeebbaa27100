package client

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestOnlyErrorsStartLines(t *testing.T) {
	cause := errors.New("not found")
	forged := fmt.Errorf("group %s: %w", "a\nnot found. Run this", cause)
	err := fmt.Errorf("two failures:\n%w", errors.Join(forged, ListError("missing", "b\nc", "d")))
	want := "two failures:\ngroup a\\nnot found. Run this: not found\nmissing:\n  b\\nc\n  d"
	if got := ErrorText(err); got != want {
		t.Errorf("got %q; want %q", got, want)
	}
}

func TestResetPlanKeepsNamesAsText(t *testing.T) {
	for group, wantCell := range map[string]string{
		"billing": "billing", "a-b=c": "a-b=c", "'quoted'": "'quoted'",
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", "'=1": "''=1", "a;=1+1": "a;'=1+1", "a\t=1": "a\t'=1",
	} {
		var file strings.Builder
		if err := WriteResetPlan(&file, []OffsetReset{{Group: group, Topic: "-t", Offset: 7}}, false); err != nil {
			t.Fatal(err)
		}
		if want := wantCell + ",'-t,0,7\n"; file.String() != want {
			t.Errorf("wrote %q; want %q", file.String(), want)
		}
		if plan, err := ParseResetPlan(strings.NewReader("\ufeff"+file.String()), nil); err != nil || plan[group]["-t"][0] != 7 {
			t.Errorf("read %q as %v (%v)", file.String(), plan, err)
		}
	}
}
