package console

import (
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
