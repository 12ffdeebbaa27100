package ci_test

import "testing"

func TestNewScriptsAreLinted(t *testing.T) {
	r := newRepository(t)
	r.run(`mkdir -p new/testdata; cd new
		touch a.sh testdata/b.py old.sh old.py deleted.py
		printf '#!/usr/bin/env bash\n' >bash
		printf '#!/bin/sh -e\n' >sh
		printf '# Functions.\n# shellcheck shell=bash\n' >sourced
		printf '#!/usr/bin/env python3\n' >python
		printf '#!/usr/bin/env fish\n' >fish
		printf 'An example:\n\n#!/bin/sh\n' >example.md
		printf 'new/old.sh\nnew/old.py\n' >>../.ci/unlinted
		git add a.sh deleted.py; rm deleted.py`)
	r.expect("bash .ci/scripts shell | grep ^new", "new/a.sh new/bash new/sh new/sourced")
	r.expect("bash .ci/scripts python", "new/python new/testdata/b.py")
}

// A stale line would exempt a future file of the same name.
func TestUnlintedFilesExist(t *testing.T) {
	openCheckout(t).expect(`grep -v '^#' .ci/unlinted | while read -r file; do [[ -f $file ]] || echo "missing: $file"; done`, "")
}
