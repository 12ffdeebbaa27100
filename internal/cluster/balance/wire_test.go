package balance

import (
	"encoding/json"
	"reflect"
	"testing"
)

// fill sets every field that is not excluded from JSON to a value other than its zero.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.Tag.Get("json") != "-" {
				fill(value)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.String:
		v.SetString(v.Type().Name())
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.SetInt(7)
	}
}

// A field that tools print must not be forgotten in the message.
func TestStatusSurvivesItsMessage(t *testing.T) {
	var sent Status
	fill(reflect.ValueOf(&sent).Elem())
	want, _ := json.Marshal(sent)
	if got, _ := json.Marshal(DecodeStatus(new(sent.Encode()))); string(got) != string(want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestOperationSurvivesItsMessage(t *testing.T) {
	for _, c := range []struct {
		action Action
		dryRun bool
	}{{Describe, false}, {Start, false}, {Start, true}, {Cancel, false}, {Cancel, true}} {
		var sent Operation
		fill(reflect.ValueOf(&sent).Elem())
		sent.Action, sent.DryRun = c.action, c.dryRun
		if got := OperationOf(sent.Request()); !reflect.DeepEqual(*got, sent) {
			t.Errorf("got  %+v\nwant %+v", *got, sent)
		}
	}
}
