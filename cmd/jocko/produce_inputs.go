package main

import (
	"io"
	"os"
	"slices"
)

// inputNames returns display names for the inputs that openInputs opens.
func inputNames(files []string) []string {
	if len(files) == 0 {
		files = []string{"-"}
	}
	names := slices.Clone(files)
	for i, name := range names {
		if name == "-" {
			names[i] = "standard input"
		}
	}
	return names
}

// openInputs opens the named files. It uses stdin for "-" or if there are no names.
func openInputs(stdin io.Reader, names []string) (inputs []io.Reader, closeAll func(), err error) {
	var files []*os.File
	closeAll = func() {
		for _, f := range files {
			f.Close()
		}
	}
	growPipe(stdin)
	if len(names) == 0 {
		return []io.Reader{stdin}, closeAll, nil
	}
	for _, name := range names {
		if name == "-" {
			inputs = append(inputs, stdin)
			continue
		}
		f, err := os.Open(name)
		if err != nil {
			closeAll()
			return nil, nil, err
		}
		files = append(files, f)
		inputs = append(inputs, f)
	}
	return inputs, closeAll, nil
}
