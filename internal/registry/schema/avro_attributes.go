package schema

import (
	"encoding/json"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

// stringOrComment captures a JSON string, so that a comment marker inside one is not taken for a comment.
var stringOrComment = regexp.MustCompile(`(?s)("(?:[^"\\]|\\.)*")|/\*.*?\*/|//[^\n]*`)

// simplifyAvro removes comments and the attributes that do not affect decoding, such as defaults. Java's deserializer
// does not validate those, so registered schemas have invalid ones. It returns invalid JSON unchanged.
func simplifyAvro(text string) string {
	var schema any
	if json.Unmarshal([]byte(stringOrComment.ReplaceAllString(text, "$1 ")), &schema) != nil {
		return text
	}
	removeAttributes(schema)
	simplified, _ := json.Marshal(schema) // it was decoded from JSON
	return string(simplified)
}

var decodingAttributes = strings.Fields("type name namespace fields items values symbols size logicalType precision scale")

func removeAttributes(node any) {
	switch node := node.(type) {
	case []any:
		for _, element := range node {
			removeAttributes(element)
		}
	case map[string]any:
		maps.DeleteFunc(node, func(name string, value any) bool { return value == nil || !slices.Contains(decodingAttributes, name) })
		if node["logicalType"] != "uuid" && !isValidDecimal(node) { // the specification falls back to the underlying type
			delete(node, "logicalType")
			delete(node, "precision")
			delete(node, "scale")
		}
		for _, value := range node {
			removeAttributes(value)
		}
	}
}

func isValidDecimal(node map[string]any) bool {
	precision, _ := node["precision"].(float64)
	scale, isNumber := node["scale"].(float64)
	if !isNumber && node["scale"] != nil {
		return false
	}
	if size, ok := node["size"].(float64); ok && node["type"] == "fixed" && precision > (8*size-1)*math.Log10(2) {
		return false
	}
	return node["logicalType"] == "decimal" && precision > 0 && 0 <= scale && scale <= precision
}
