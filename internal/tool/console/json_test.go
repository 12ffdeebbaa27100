package console

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestCollectionsAreNeverNull(t *testing.T) {
	type inner struct{ List []int }
	type response struct {
		List     []inner
		Map      map[string]inner
		NilMap   map[string]int
		Pointer  *inner
		Nil      *inner
		Optional []int `json:",omitempty"`
		Time     time.Time
	}
	got, err := encodeJSON(response{List: []inner{{}}, Map: map[string]inner{"a": {}}, Pointer: &inner{}})
	const want = `{"List":[{"List":[]}],"Map":{"a":{"List":[]}},"NilMap":{},"Pointer":{"List":[]},"Nil":null,` +
		`"Time":"0001-01-01T00:00:00Z"}`
	if err != nil || string(got) != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestJSONSizeIsNotUnderestimated(t *testing.T) {
	type inner struct{ Time time.Time }
	values := []any{
		math.MinInt64, uint64(math.MaxUint64), -1.2345678901234567e-6, false, []byte("bytes"),
		[2]byte{255, 255},
		map[int]*inner{1: {}, 2: nil},
		[]any{nil, struct{ inner }{}},
	}
	for _, text := range []string{"a", "\x01", "<", `"`, `\`, "\xff", "\u2028", "\u00e9"} {
		values = append(values, strings.Repeat(text, 100))
	}
	for _, r := range new(Console).routes() {
		values = append(values, reflect.New(r.response).Interface())
	}
	for _, v := range values {
		estimate := estimateJSONSize(reflect.ValueOf(v))
		if text, err := encodeJSON(v); err != nil || len(text) > estimate {
			t.Errorf("estimated %d bytes for %s (%v)", estimate, text, err)
		}
	}
}
