package authz

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
)

var (
	// errorCode matches an error code in a summary.
	errorCode = regexp.MustCompile(`ErrorCode:`)
	// revealing matches the fields that are summarized even if the request was authorized.
	revealing = regexp.MustCompile(`^(Name|Topic|TopicName|GroupId|TransactionalId|ResourceName|ResourceType|PatternType|` +
		`Principal|PrincipalName|Operation|PermissionType|.*AuthorizedOperations|.*ErrorCode)$`)
	// opaque matches the lists whose elements depend on the implementation.
	opaque = regexp.MustCompile(`^(Configs|ApiKeys|SupportedFeatures|FinalizedFeatures|Nodes|CurrentVoters|Observers)$`)
)

// Summarize returns what a response reveals, in a form that is comparable between brokers: error codes, names,
// authorized operations and the shape of lists, whose elements are sorted and deduplicated. A struct with an
// authorization error is shown with every field that is not at its default, except for the message.
func Summarize(response protocol.Message) string {
	return summarizeStruct(reflect.ValueOf(response).Elem(), false)
}

func summarizeStruct(v reflect.Value, denied bool) string {
	defaults := reflect.New(v.Type())
	defaults.Interface().(interface{ Default() }).Default()
	if code := v.FieldByName("ErrorCode"); code.IsValid() {
		denied = denied || strings.HasSuffix(codeName(code), "AUTHORIZATION_FAILED")
	}
	var fields []string
	for i := range v.NumField() {
		name, f := v.Type().Field(i).Name, v.Field(i)
		if reflect.DeepEqual(f.Interface(), defaults.Elem().Field(i).Interface()) || name == "ErrorMessage" {
			continue
		}
		if text := summarizeField(name, reflect.Indirect(f), denied); text != "" {
			fields = append(fields, name+":"+text)
		}
	}
	return "{" + strings.Join(fields, " ") + "}"
}

func summarizeField(name string, f reflect.Value, denied bool) string {
	switch {
	case !f.IsValid(), f.Kind() == reflect.Slice && f.Len() == 0:
		return ""
	case strings.HasSuffix(name, "ErrorCode"):
		return codeName(f)
	case name == "CurrentLeader" && fmt.Sprint(f.Interface()) == "{-1 -1}": // no leader; Kafka's share APIs leave 0
		return ""
	case opaque.MatchString(name), denied && (name == "Records" || name == "TopicId"):
		return "some"
	case f.Kind() == reflect.Slice && f.Type().Elem().Kind() == reflect.Struct && name != "Records":
		var items []string
		for i := range f.Len() {
			items = append(items, serial.ReplaceAllString(summarizeStruct(f.Index(i), denied), "-N"))
		}
		slices.Sort(items)
		return "[" + strings.Join(slices.Compact(items), " ") + "]"
	case denied || revealing.MatchString(name):
		return fmt.Sprint(f.Interface())
	}
	return ""
}

// serial matches the number that makes a resource name unique to one request.
var serial = regexp.MustCompile(`-n\d+`)

func codeName(code reflect.Value) string { return protocol.Error(code.Int()).Name() }
