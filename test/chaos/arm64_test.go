package chaos

import (
	"flag"
	"fmt"
	"testing"

	"github.com/travisjeffery/jocko/internal/config"
)

var arm64Flag = flag.String("faults.arm64", "", "a `program` that runs the ARM64 build of jocko with its arguments, under an emulator")

// TestARM64 runs a cluster of three ARM64 brokers, and the ARM64 build of the CLI. The cluster is either new, or has the data
// directories of the build that runs this test. A client runs transactions throughout.
//
// Checksums, ciphers and compression use different assembly code on each architecture. Both builds therefore write records in every
// codec, each build reads the records of the other, and the last step puts both builds into one cluster.
func TestARM64(t *testing.T) {
	if *arm64Flag == "" {
		t.Skip("run with -faults.arm64")
	}
	nativeBinary := buildJocko(t)
	t.Run("new cluster", func(t *testing.T) { testARM64(t, *arm64Flag, nativeBinary) })
	t.Run("data of the native build", func(t *testing.T) { testARM64(t, nativeBinary, nativeBinary) })
}

// testARM64 creates a cluster with firstBinary, and then restarts that cluster with the ARM64 build.
func testARM64(t *testing.T, firstBinary, nativeBinary string) {
	c := newCluster(t, t.TempDir(), 3, config.Map{
		"default.replication.factor": "3", "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
	})
	nativeCLI, armCLI := &operator{Cluster: c, binary: nativeBinary}, &operator{Cluster: c, binary: *arm64Flag}
	for _, p := range c.Brokers {
		p.Binary = firstBinary
	}
	c.StartAll()
	armCLI.run("topic", "create", "orders", "--partitions", fmt.Sprint(ledgerWidth))
	armCLI.run("topic", "create", "text", "--partitions", "1")
	load := startLedger(t, c.Brokers[0].Addr)
	defer load.stop()
	nativeText := nativeCLI.produceInEveryCodec("text", "native")
	armCLI.readAsGroup("text", nativeText)

	load.setStep("restarting all nodes with the ARM64 build", false)
	for _, p := range c.Brokers {
		p.Stop()
		p.Binary = *arm64Flag
	}
	c.StartAll()
	armCLI.run("cluster", "health", "--wait", "2m")
	armText := armCLI.produceInEveryCodec("text", "arm64")
	armCLI.readAsGroup("text", armText)

	load.setStep("killing the controller", false)
	controller := c.Brokers[c.Controller()]
	controller.Kill()
	load.awaitCommits()
	controller.Start()
	armCLI.run("cluster", "health", "--wait", "2m")

	load.setStep("restarting one node with the native build", false)
	c.Brokers[0].Stop()
	c.Brokers[0].Binary = nativeBinary
	c.Brokers[0].Start()
	armCLI.run("cluster", "health", "--wait", "2m")

	if got, want := nativeCLI.run("consume", "text", "--exit"), nativeText+armText; got != want {
		t.Errorf("the native CLI read %d bytes, which differ from the %d bytes that were produced", len(got), len(want))
	}
	load.check(func() string { return armCLI.run("consume", "orders", "--committed", "--exit") })
}
