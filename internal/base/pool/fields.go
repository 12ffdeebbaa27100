package pool

import "reflect"

// poisonString is the value of a released string field.
const poisonString = "poison"

// PoisonFields overwrites a decoded message that will be reused. v is a pointer to a struct or a slice of structs.
// Slice elements are kept for reuse and overwritten up to the slice's capacity. Byte slices and pointers refer to
// memory owned by others and are set to nil. It does nothing without the "poison" build tag.
func PoisonFields(v any) {
	if On {
		poisonValue(reflect.ValueOf(v))
	}
}

func poisonValue(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.CanSet() { // the argument of PoisonFields
			poisonValue(v.Elem())
			return
		}
		v.SetZero()
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				poisonValue(f)
			}
		}
	case reflect.Slice:
		poisonSlice(v)
	case reflect.String:
		v.SetString(poisonString)
	case reflect.Interface:
		v.SetZero()
	default:
		poisonNumber(v)
	}
}

func poisonSlice(v reflect.Value) {
	if v.Type().Elem().Kind() == reflect.Uint8 && v.CanSet() {
		v.SetZero()
		return
	}
	all := v.Slice(0, v.Cap())
	for i := range all.Len() {
		poisonValue(all.Index(i))
	}
}

func poisonNumber(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(-int64(Byte))
	case v.CanUint():
		v.SetUint(uint64(Byte))
	case v.CanFloat():
		v.SetFloat(-float64(Byte))
	}
}
