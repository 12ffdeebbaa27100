package broker

import (
	"reflect"
	"sync"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// countErrors counts the error codes in a complete response. Produce and Fetch count theirs as they go.
func countErrors(a *metrics.API, m protocol.Message) {
	v := reflect.ValueOf(m).Elem()
	errorFieldsOf(v.Type()).count(a, v)
}

// errorFields lists the fields of a message struct that can hold error codes, so that counting skips the rest of a
// large response.
type errorFields struct {
	codes []int // indexes of ErrorCode fields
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

func (e *errorFields) count(a *metrics.API, v reflect.Value) {
	for _, i := range e.codes {
		a.CountError(int16(v.Field(i).Int()))
	}
	for k, i := range e.lists {
		list := v.Field(i)
		for j := range list.Len() {
			e.elem[k].count(a, list.Index(j))
		}
	}
}
