// Command overlay patches the Go toolchain for tests:
//
//	go test -overlay "$(go run ./test/overlay SET DIR)" ...
//
// It copies a few toolchain files to DIR, applies a set of patches, and prints the path of the overlay file for go
// build and go test. It fails if a patch does not apply, which means that the toolchain needs different patches.
//
// The set "simulation", which .ci/seeds uses, makes the runtime deterministic. A program built with it behaves
// identically on every run, provided that it is built with CGO_ENABLED=0, runs with GOMAXPROCS=1, GOGC=off and the
// same environment, and does no external I/O. Use it only for simulations: the program accepts every signature and its
// TLS provides no secrecy.
//
// The set "race", which .ci/steps uses, keeps the race detector from crashing in tests that use virtual time.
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

// patch replaces text in a toolchain file.
type patch struct{ file, old, new string }

// patchSets holds the patches for each value of SET.
var patchSets = map[string][]patch{
	"simulation": slices.Concat(determinismPatches, speedPatches),
	"race":       racePatches,
}

// determinismPatches remove the runtime's sources of nondeterminism.
var determinismPatches = []patch{
	// The OS gives each process a different random seed, which all hash seeds derive from.
	{"runtime/rand.go", "\tglobalRand.state.Init(*seed)\n", "\tclear(seed[:])\n\tglobalRand.state.Init(*seed)\n"},
	// Map order, select order and timer tie-breaking get their own generator, because the runtime also draws from
	// the shared one for reasons unrelated to the program.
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
	// Reset the generators in each synctest bubble, because earlier work such as flag parsing also draws from them.
	{"runtime/synctest.go", "\tbubble.now = synctestBaseTime\n", `	bubble.now = synctestBaseTime
	draws = 0
	gp.m.chacha8.Init64([4]uint64{})
	gp.m.p.ptr().schedtick = 0
`},
	// A mutex switches to starvation mode, which changes the wakeup order, after a millisecond of real time.
	{"internal/sync/mutex.go", "starvationThresholdNs = 1e6\n", "starvationThresholdNs = 1e18\n"},
	// The main goroutine is locked to its thread during package initialization, which makes the thread count, and
	// thus memory addresses, nondeterministic.
	{"runtime/proc.go", "\tlockOSThread()\n\n\tif mp != &m0 {\n", "\tif mp != &m0 {\n"},
	{"runtime/proc.go", "\tneedUnlock = false\n\tunlockOSThread()\n", "\tneedUnlock = false\n"},
	// Sysmon preempts goroutines after a few milliseconds of real time.
	{"runtime/proc.go", "const haveSysmon = GOARCH != \"wasm\"\n", "const haveSysmon = false\n"},
}

// speedPatches skip work that takes a third of a run and does not affect its outcome.
var speedPatches = []patch{
	// Nodes perform hundreds of TLS handshakes. Keep the messages but skip the elliptic curve arithmetic.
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
	// The runtime adapts the initial stack size during garbage collection, which is disabled here.
	{"runtime/stack.go", "var startingStackSize uint32 = fixedStack\n", "var startingStackSize uint32 = 16 << 10\n"},
	{"runtime/stack.go", "\tstartingStackSize = uint32(round2(int32(avg)))\n", ""},
}

// racePatches work around golang/go#78156, which testdata/timers reproduces. The timers of a synctest bubble share one
// race context, and the detector corrupts its own state when two threads use that context at once. A lock keeps them
// apart. The detector does not see runtime locks, so this one adds no happens-before edge.
var racePatches = []patch{
	// The context is first used under the locks of the timer and its heap, which must not be held while waiting for
	// the new lock. For a bubble, that use moves to the next patch.
	{
		"runtime/time.go",
		"\tif raceenabled {\n\t\t// Note that we are running on a system stack,\n",
		"\tif raceenabled && bubble == nil {\n\t\t// Note that we are running on a system stack,\n",
	},
	{"runtime/time.go", "\t\tgp.bubble = bubble\n", `		if raceenabled {
			lock(&bubble.raceCtxLock)
			if bubble.timers.raceCtx == 0 {
				bubble.timers.raceCtx = racegostart(abi.FuncPCABIInternal((*timers).run) + sys.PCQuantum)
			}
			gp.racectx = bubble.timers.raceCtx
			raceacquirectx(gp.racectx, unsafe.Pointer(t))
		}
		gp.bubble = bubble
`},
	{
		"runtime/time.go",
		"\t\t\tracereleasemergeg(gp, bubble.raceaddr())\n",
		"\t\t\tracereleasemergeg(gp, bubble.raceaddr())\n\t\t\tunlock(&bubble.raceCtxLock)\n",
	},
	{"runtime/synctest.go", "type synctestBubble struct {\n", "type synctestBubble struct {\n\traceCtxLock mutex\n"},
}

func main() {
	if len(os.Args) != 3 || patchSets[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: overlay simulation|race DIR")
		os.Exit(2)
	}
	list, err := write(patchSets[os.Args[1]], os.Args[2])
	if err != nil {
		fmt.Fprintln(os.Stderr, "overlay:", err)
		os.Exit(1)
	}
	fmt.Println(list)
}

// write writes the patched files to dir and returns the path of the overlay file.
func write(patches []patch, dir string) (string, error) {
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
	replace := make(map[string]string) // original path to patched path
	for _, c := range patches {
		original := filepath.Join(strings.TrimSpace(string(root)), "src", c.file)
		changed := filepath.Join(dir, strings.ReplaceAll(c.file, "/", "-"))
		from := original
		if replace[original] != "" {
			from = changed // already patched once
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return "", err
		}
		if n := strings.Count(string(text), c.old); n != 1 {
			return "", fmt.Errorf("%s contains %q %d times, want once: update the patch for this toolchain", original, c.old, n)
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
