package kits_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The failing scenarios create this topic from two halves, so that only the broker's log can show its name.
const loggedTopic = "in-the-log"

func TestPython(t *testing.T) {
	p := newProject(t, "testing-python.md", "python")
	_, lostAck, _ := strings.Cut(readPage(t, "testing.md"), "\n## Find a bug with a lost acknowledgement\n")
	lostAck, _, _ = strings.Cut(lostAck, "\n## ")
	p.followGuide(t, lostAck)
	p.pass(t, "venv/bin/pip install -q pytest-xdist==3.9.0 mypy==2.5.0 vcrpy==10.0.0")
	const pytest = "venv/bin/pytest -W error "

	t.Run("README", func(t *testing.T) {
		_, example, _ := strings.Cut(readPage(t, "../../README.md"), "```python\n")
		example, _, _ = strings.Cut(example, "```")
		const imports = "import pytest\nfrom shop import place_order\n"
		must(t, os.WriteFile(filepath.Join(p.dir, "readme.py"), []byte(imports+example), 0o644))
		p.pass(t, pytest+"readme.py", "1 passed")
	})
	t.Run("calls", func(t *testing.T) { p.pass(t, pytest+"calls.py") })
	t.Run("HTTP mocks", func(t *testing.T) { p.pass(t, pytest+"mocks.py") })
	t.Run("types", func(t *testing.T) {
		p.pass(t, "venv/bin/mypy --strict -p jocko -m calls")
		p.pass(t, "venv/bin/mypy --strict -p jocko --platform win32")
	})
	t.Run("package", func(t *testing.T) {
		p.pass(t, "venv/bin/pip show --files jocko-test", "LICENSE", "THIRD_PARTY_NOTICES.txt", "Requires: \n")
		p.fail(t, "venv/bin/jocko frobnicate", "frobnicate")
	})
	t.Run("log", func(t *testing.T) {
		p.fail(t, pytest+"failures.py::test_assertion -n 1", loggedTopic)
		p.fail(t, pytest+"failures.py::test_own_cluster", loggedTopic)
	})
	t.Run("death", func(t *testing.T) {
		p.fail(t, pytest+"failures.py::test_death", "jocko was killed by signal 9", "1 failed in")
		p.fail(t, pytest+"failures.py::test_death_just_before_stop", "jocko was killed by signal 9")
		p.fail(t, pytest+"failures.py::TestShared -n 1", "jocko was killed by signal 9", "2 failed, 1 passed in")
	})
	t.Run("forgotten stop", func(t *testing.T) { p.pass(t, "venv/bin/python -c 'import jocko; jocko.Cluster()'") })
	t.Run("killed runner", func(t *testing.T) {
		p.killRunner(t, pytest+"failures.py::test_hang")
		p.killRunner(t, pytest+"failures.py::test_hang -n 1")
	})
	t.Run("200 tests", func(t *testing.T) { p.pass(t, pytest+"many.py -n 8", "200 passed") })
}
