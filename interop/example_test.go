package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/test/tier"
)

var (
	savedFile    = regexp.MustCompile("(?s)as `([\\w./]+)`:\n\n```\\w+\n(.*?)```")
	shellBlock   = regexp.MustCompile("(?s)```sh\n(.*?)```")
	receivedLine = regexp.MustCompile(`received .*\n`)
)

// TestFirstApplication saves the files of each language's section of the tutorial, and runs its commands against a new
// broker with the default configuration.
func TestFirstApplication(t *testing.T) {
	tier.Integration(t)
	page, err := os.ReadFile("../docs/manual/applications.md")
	if err != nil {
		t.Fatal(err)
	}
	for language, program := range map[string]string{"Java": "mvn", "Python": "python3", "Go": "go", "Node.js": "npm"} {
		t.Run(language, func(t *testing.T) {
			tier.RequirePrograms(t, program)
			_, section, found := strings.Cut(string(page), "\n## "+language+"\n")
			if !found {
				t.Fatal("the page has no such section")
			}
			section, _, _ = strings.Cut(section, "\n## ")
			runFirstApplication(t, section)
		})
	}
}

func runFirstApplication(t *testing.T, section string) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	broker, err := brokers.Start(ctx, kind(), brokers.Options{Dir: t.TempDir(), Heap: "512m"})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Stop()

	dir := t.TempDir()
	for _, file := range savedFile.FindAllStringSubmatch(section, -1) {
		source := strings.ReplaceAll(file[2], "localhost:9092", broker.Addr)
		if err := os.WriteFile(filepath.Join(dir, file[1]), []byte(source), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	commands := strings.TrimSpace(shellBlock.FindStringSubmatch(section)[1])
	lastCommand := commands[strings.LastIndex(commands, "\n")+1:]
	// The second run must continue at the offset that the first has committed.
	for run, script := range []string{commands, lastCommand} {
		cmd := exec.CommandContext(ctx, "bash", "-ec", script)
		cmd.Dir = dir
		cmd.WaitDelay = time.Second
		got := output(t, cmd, "")
		var want strings.Builder
		for i, item := range []string{"tea", "milk", "bread"} {
			fmt.Fprintf(&want, "received %s at offset %d\n", item, 3*run+i)
		}
		if strings.Join(receivedLine.FindAllString(got, -1), "") != want.String() {
			t.Fatalf("run %d printed:\n%swant:\n%s", run+1, got, &want)
		}
	}
}

// TestSaramaExample runs examples/sarama and checks that it prints the output shown in its README.
func TestSaramaExample(t *testing.T) {
	cmd := exec.Command("go", "run", ".", target(t).Addr)
	cmd.Dir = "../examples/sarama"
	got := output(t, cmd, "")
	var want strings.Builder
	for _, verb := range []string{"produced", "consumed"} {
		for i := range 10 {
			fmt.Fprintf(&want, "%s hello %d at offset %d\n", verb, i, i)
		}
	}
	if got != want.String() {
		t.Errorf("printed:\n%swant:\n%s", got, &want)
	}
}
