// Command overlay makes the Go runtime repeatable: a program that is built with it does the same things in the
// same order each time, if it runs with GOMAXPROCS=1, GOGC=off and the same environment, and asks nothing of
// the outside. Use it as .ci/seeds does:
//
//	CGO_ENABLED=0 go test -c -overlay "$(go run ./test/sim/replay/overlay DIR)" ...
//
// It copies a few files of the toolchain to DIR, changes some lines, and prints the name of the list that
// go build and go test expect. It fails if a line isn't there: another toolchain needs other changes.
//
// It is for simulations alone: such a program believes every signature, and its TLS keeps nothing secret.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// change replaces some text in a file of the toolchain.
type change struct{ file, old, new string }

// repeatable changes what makes two runs differ otherwise.
var repeatable = []change{
	// The system gives each process other random numbers. Hashes of all kinds begin with them.
	{"runtime/rand.go", "\tglobalRand.state.Init(*seed)\n", "\tclear(seed[:])\n\tglobalRand.state.Init(*seed)\n"},
	// The order of maps, of ready cases of a select, and of timers for the same time have random numbers of
	// their own, for others are also drawn for reasons that have nothing to do with the program.
	{"runtime/rand.go", "func maps_rand() uint64 {\n\treturn rand()\n}\n", `func maps_rand() uint64 {
	return drawn()
}

var draws uint64

func drawn() uint64 {
	draws++
	x := draws * 0x9e3779b97f4a7c15
	x = (x ^ x>>32) * 0xd6e8feb86659fd93
	return x ^ x>>32
}
`},
	{"runtime/select.go", "j := cheaprandn(uint32(norder + 1))\n", "j := uint32(drawn() % uint64(norder+1))\n"},
	{"runtime/time.go", "t.rand = cheaprand()\n", "t.rand = uint32(drawn())\n"},
	// What came before a bubble of package synctest, as the flags of the test, is drawn for, too.
	{"runtime/synctest.go", "\tbubble.now = synctestBaseTime\n", `	bubble.now = synctestBaseTime
	draws = 0
	gp.m.chacha8.Init64([4]uint64{})
	gp.m.p.ptr().schedtick = 0
`},
	// A mutex that somebody waits for since a millisecond of real time serves in another order.
	{"internal/sync/mutex.go", "starvationThresholdNs = 1e6\n", "starvationThresholdNs = 1e18\n"},
	// The main goroutine has its own thread while packages are initialized. How many others there are then, and
	// so at which addresses things are, would be a matter of luck.
	{"runtime/proc.go", "\tlockOSThread()\n\n\tif mp != &m0 {\n", "\tif mp != &m0 {\n"},
	{"runtime/proc.go", "\tneedUnlock = false\n\tunlockOSThread()\n", "\tneedUnlock = false\n"},
	// A thread of the runtime interrupts goroutines after some milliseconds of real time.
	{"runtime/proc.go", "const haveSysmon = GOARCH != \"wasm\"\n", "const haveSysmon = false\n"},
}

// quick leaves out work that is a third of a history and decides nothing in it.
var quick = []change{
	// Nodes shake hands some hundred times. The messages stay, and the arithmetic of curves goes.
	{"crypto/tls/defaults.go", "case tlsmlkem.Value() == \"0\":\n", "case true:\n"},
	{"crypto/ecdh/x25519.go", "\tvar e [32]byte\n", `	for i := range dst {
		dst[i] = scalar[i] ^ point[i]
	}
	return
	var e [32]byte
`},
	{
		"crypto/ed25519/ed25519.go",
		"\treturn VerifyWithOptions(publicKey, message, sig, &Options{Hash: crypto.Hash(0)}) == nil\n", "\treturn true\n",
	},
	{"crypto/internal/fips140/ed25519/ed25519.go", "\tmh := sha512.New()\n", "\treturn signature\n\tmh := sha512.New()\n"},
	// The runtime learns how large stacks get when it collects garbage, which it doesn't here.
	{"runtime/stack.go", "var startingStackSize uint32 = fixedStack\n", "var startingStackSize uint32 = 16 << 10\n"},
	{"runtime/stack.go", "\tstartingStackSize = uint32(round2(int32(avg)))\n", ""},
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: overlay DIR")
		os.Exit(2)
	}
	list, err := write(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, "overlay:", err)
		os.Exit(1)
	}
	fmt.Println(list)
}

// write writes the changed files and returns the name of their list.
func write(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := make(map[string]string) // names of the toolchain's files, and of the changed ones
	for _, c := range slices.Concat(repeatable, quick) {
		original := filepath.Join(strings.TrimSpace(string(root)), "src", c.file)
		changed := filepath.Join(dir, strings.ReplaceAll(c.file, "/", "-"))
		from := original
		if replace[original] != "" {
			from = changed // for the second time
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), c.old); n != 1 {
			return "", fmt.Errorf("%s has %q %d times, not once: this toolchain needs another change", original, c.old, n)
		}
		replace[original] = changed
		if err := os.WriteFile(changed, []byte(strings.Replace(string(text), c.old, c.new, 1)), 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	list := filepath.Join(dir, "overlay.json")
	return list, os.WriteFile(list, text, 0o644)
}
