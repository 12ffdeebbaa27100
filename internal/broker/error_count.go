package broker

import (
	"cmp"
	"reflect"
	"sync"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// countErrors counts the error codes in a complete response. Produce and Fetch count theirs as they go. It returns the message of
// the first UNKNOWN_SERVER_ERROR that has one, or "".
func countErrors(a *metrics.API, m protocol.Message) (unknownCause string) {
	v := reflect.ValueOf(m).Elem()
	return errorFieldsOf(v.Type()).count(a, v)
}

// errorFields lists the fields of a message struct that can hold error codes, so that counting skips the rest of a
// large response.
type errorFields struct {
	codes []int // indexes of ErrorCode fields
	texts []int // indexes of ErrorMessage fields
	lists []int // indexes of struct slices that contain error codes
	elem  []*errorFields
	names []int // indexes of the fields that identify a resource, the best one last
}

var errorFieldsByType sync.Map // reflect.Type -> *errorFields

func errorFieldsOf(t reflect.Type) *errorFields {
	if known, ok := errorFieldsByType.Load(t); ok {
		return known.(*errorFields)
	}
	e := new(errorFields)
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode":
			e.codes = append(e.codes, i)
		case f.Name == "ErrorMessage" && f.Type == reflect.TypeFor[*string]():
			e.texts = append(e.texts, i)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if elem := errorFieldsOf(f.Type.Elem()); len(elem.codes)+len(elem.lists) > 0 {
				e.lists, e.elem = append(e.lists, i), append(e.elem, elem)
			}
		}
	}
	for _, name := range []string{"TopicId", "Name", "Topic", "TopicName", "ResourceName", "User", "GroupId"} {
		if f, ok := t.FieldByName(name); ok {
			e.names = append(e.names, f.Index[0])
		}
	}
	errorFieldsByType.Store(t, e)
	return e
}

func (e *errorFields) count(a *metrics.API, v reflect.Value) (unknownCause string) {
	for _, i := range e.codes {
		code := protocol.Error(v.Field(i).Int())
		a.CountError(int16(code))
		if code == protocol.ErrUnknownServerError && len(e.texts) > 0 && !v.Field(e.texts[0]).IsNil() {
			unknownCause = v.Field(e.texts[0]).Elem().String()
		}
	}
	for k, i := range e.lists {
		list := v.Field(i)
		for j := range list.Len() {
			unknownCause = cmp.Or(unknownCause, e.elem[k].count(a, list.Index(j)))
		}
	}
	return unknownCause
}
