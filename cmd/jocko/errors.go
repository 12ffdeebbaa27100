package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// errorText formats err for the user.
func errorText(err error) string {
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok && flagErrorText(e) != "" {
		return strings.ReplaceAll(err.Error(), e.Error(), flagErrorText(e))
	}
	return client.ErrorText(err)
}

// flagKinds describes the expected value for each flag type.
var flagKinds = map[string]string{
	"int": "a whole number", "int16": "a whole number up to 32767",
	"int32": "a whole number up to 2147483647", "int64": "a whole number",
	"int32Slice": "whole numbers, comma separated", "int64Slice": "whole numbers, comma separated",
	"bool": "true or false", "duration": "a duration like 500ms, 5s or 1m30s",
}

// flagErrorText describes an invalid flag value, or returns "" for an unknown flag type.
func flagErrorText(e *pflag.InvalidValueError) string {
	flag := e.GetFlag()
	kind, ok := flagKinds[flag.Value.Type()]
	if !ok {
		return ""
	}
	return fmt.Sprintf("invalid argument %q for \"--%s\" flag: want %s",
		e.GetValue(), flag.Name, kind)
}
