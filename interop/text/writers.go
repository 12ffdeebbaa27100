package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// writer is a client that produces each line of its standard input as a record, with acks=all.
type writer struct {
	name    string
	command func(ctx context.Context, c *campaign, topic, codec string) (*exec.Cmd, error)
	// wrapInput, if set, adapts the input to the client's format without changing the stored values.
	wrapInput func(io.Writer) io.Writer
	// relatedReaders share the writer's code base, and so could share its bugs.
	relatedReaders []string
	// maySkipCompression is set if the client sends a batch uncompressed when compression would enlarge it.
	maySkipCompression bool
}

//go:embed Text.java
var javaSource []byte

var writers = []*writer{
	{
		// kcat skips empty lines. Prefixing an empty key and the delimiter makes every line non-empty.
		name: "kcat", relatedReaders: []string{"kcat"}, maySkipCompression: true,
		wrapInput: func(w io.Writer) io.Writer { return &linePrefixer{w: w} },
		command: func(ctx context.Context, c *campaign, topic, codec string) (*exec.Cmd, error) {
			return exec.CommandContext(ctx, "kcat", "-b", c.broker.Addr, "-P", "-t", topic, "-p",
				"0", "-K", "\t", "-z", codec,
				"-X", "acks=all", "-X", "enable.idempotence=true", "-X", "message.max.bytes="+
					strconv.Itoa(maxMessageBytes)), nil
		},
	},
	{
		name: "jocko produce", relatedReaders: []string{"jocko consume", "franz-go"},
		maySkipCompression: true,
		command: func(ctx context.Context, c *campaign, topic, codec string) (*exec.Cmd, error) {
			binary, err := brokers.BuildJocko(ctx)
			if err != nil {
				return nil, err
			}
			return exec.CommandContext(ctx, binary, "produce", topic, "--delimiter", `\n`, "--bootstrap", c.broker.Addr,
				"--partition", "0",
				"--codec", codec, "--quiet"), nil
		},
	},
	{
		name: "Java producer", relatedReaders: []string{"Java consumer"},
		command: func(ctx context.Context, c *campaign, topic, codec string) (*exec.Cmd, error) {
			return c.java(ctx, "produce", c.broker.Addr, topic, codec,
				strconv.Itoa(maxMessageBytes)), nil
		},
	},
}

// write pipes the text into the writer and returns the digest of the input.
func (c *campaign) write(ctx context.Context, w *writer, topic, codec string,
	size int64,
) (*digest, error) {
	cmd, err := w.command(ctx, c, topic, codec)
	if err != nil {
		return nil, err
	}
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	output := new(tailBuffer)
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	sent := newDigest()
	var to io.Writer = pipe
	if w.wrapInput != nil {
		to = w.wrapInput(pipe)
	}
	writeErr := c.text.copyTo(io.MultiWriter(to, sent), size)
	writeErr = errors.Join(writeErr, pipe.Close())
	if err := cmd.Wait(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, output)
	}
	return sent, writeErr
}

// java returns a command that runs Text.java.
func (c *campaign) java(ctx context.Context, args ...string) *exec.Cmd {
	java := []string{
		"-Xmx512m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp",
		c.classes + ":" + c.jars, "Text",
	}
	return exec.CommandContext(ctx, "java", append(java, args...)...)
}

// compileJava fetches Kafka's clients, and compiles Text.java with them.
func (c *campaign) compileJava(ctx context.Context) (err error) {
	if c.jars, err = brokers.ServerJars.ClassPath(ctx); err != nil {
		return err
	}
	source := filepath.Join(c.dir, "Text.java")
	if err := os.WriteFile(source, javaSource, 0o644); err != nil {
		return err
	}
	c.classes = filepath.Join(c.dir, "classes")
	out, err := exec.CommandContext(ctx, "javac", "-cp", c.jars, "-d", c.classes,
		source).CombinedOutput()
	if err != nil {
		return fmt.Errorf("javac: %w\n%s", err, out)
	}
	return nil
}

// tailBuffer keeps the end of a program's output for error messages.
type tailBuffer struct{ data []byte }

func (l *tailBuffer) Write(p []byte) (int, error) {
	const maxBytes = 4 << 10
	l.data = append(l.data, p...)
	l.data = l.data[max(0, len(l.data)-maxBytes):]
	return len(p), nil
}

func (l *tailBuffer) String() string { return string(l.data) }
