package jsontext

import (
	"bytes"
	"encoding/json"

	"github.com/tidwall/gjson"
)

// maxDepth is the deepest nesting that encoding/json accepts.
const maxDepth = 10_000

// Valid returns the same as json.Valid, several times as fast.
func Valid(text []byte) bool {
	mayBeTooDeep := len(text) > maxDepth && bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) > maxDepth
	if mayBeTooDeep { // gjson recurses without a limit
		return json.Valid(text)
	}
	return gjson.ValidBytes(text)
}
