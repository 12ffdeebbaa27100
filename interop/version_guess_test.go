package interop

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// telemetryKeys are advertised only by a broker that has a client metrics receiver, as in Kafka.
var telemetryKeys = []int16{int16(kmsg.GetTelemetrySubscriptions), int16(kmsg.PushTelemetry)}

// TestVersionGuess tests the clients that infer a broker's version from ApiVersions.
func TestVersionGuess(t *testing.T) {
	t.Run("franz-go", func(t *testing.T) {
		req := kmsg.NewPtrApiVersionsRequest()
		req.Version = 3
		req.ClientSoftwareName, req.ClientSoftwareVersion = "interop", "1"
		resp, err := dial(t).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		versions := kversion.FromApiVersionsResponse(resp.(*kmsg.ApiVersionsResponse))
		if got := versions.VersionGuess(kversion.SkipKeys(telemetryKeys...)); got != "v4.4" {
			t.Errorf("guesses %s", got)
		}
		t.Log("version guess with all API keys:", versions.VersionGuess())
	})
	t.Run("kafka-python", func(t *testing.T) {
		out := output(t, exec.Command(python(t), "python/guess_version.py", target(t).Addr), "")
		if got := strings.TrimSpace(out); !regexp.MustCompile(`^\(4, \d+\)$`).MatchString(got) {
			t.Errorf("guesses %s", got)
		}
	})
	t.Run("java", func(t *testing.T) {
		out := tool(t, "", "api-versions", "--bootstrap-server", target(t).Addr)
		for _, api := range []string{
			"SaslHandshake(17): 0 to 1 [usable: 1]", "SaslAuthenticate(36): 0 to 2 [usable: 2]",
			"CreateDelegationToken(38): 1 to 3 [usable: 3]",
			"DescribeClientQuotas(48): 0 to 1 [usable: 1]",
			"DescribeUserScramCredentials(50): 0 [usable: 0]",
			"UnregisterBroker(64): 0 [usable: 0]",
		} {
			contains(t, out, api)
		}
	})
}
