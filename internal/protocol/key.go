package protocol

import "strconv"

// Key is an API key, the number that identifies a request type.
type Key int16

// keyInfo holds the schema's description of one API. Keys without a schema have an empty name.
type keyInfo struct {
	name        string
	min, max    int16
	flexible    int16 // first flexible version; math.MaxInt16 when there is none
	newRequest  func() Message
	newResponse func() Message
}

func (k Key) info() *keyInfo {
	if k < 0 || int(k) >= len(keys) || keys[k].name == "" {
		return nil
	}
	return &keys[k]
}

// mustInfo is for callers that have checked the key.
func (k Key) mustInfo() *keyInfo {
	i := k.info()
	if i == nil {
		panic("BUG: no schema for API key " + strconv.Itoa(int(k)))
	}
	return i
}

// Keys returns every key that has a schema, in order.
func Keys() []Key {
	var out []Key
	for k := range keys {
		if Key(k).Valid() {
			out = append(out, Key(k))
		}
	}
	return out
}

// Valid reports whether the key has a schema. Methods that need the schema panic on invalid keys.
func (k Key) Valid() bool { return k.info() != nil }

// IsInternal reports whether the API is specific to Jocko.
func (k Key) IsInternal() bool { return k >= firstInternalKey }

// IsAdminOperation reports whether the key is that of an operation, which clients can send only inside an AdminRequest.
func (k Key) IsAdminOperation() bool { return k >= firstOperationKey }

// String returns Kafka's name of the API.
func (k Key) String() string {
	if i := k.info(); i != nil {
		return i.name
	}
	return "Key(" + strconv.Itoa(int(k)) + ")"
}

// MinVersion returns the lowest version with a schema, which may be above the lowest advertised version.
func (k Key) MinVersion() int16 { return k.mustInfo().min }

// MaxVersion returns the highest version with a schema.
func (k Key) MaxVersion() int16 { return k.mustInfo().max }

// FlexibleFrom returns the first version with compact lengths and tagged fields, or math.MaxInt16 if there is none.
func (k Key) FlexibleFrom() int16 { return k.mustInfo().flexible }

// NewRequest returns an empty request with Kafka's defaults.
func (k Key) NewRequest() Message { return k.mustInfo().newRequest() }

// NewResponse returns an empty response with Kafka's defaults.
func (k Key) NewResponse() Message { return k.mustInfo().newResponse() }
