package brokers

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Jars names a set of Java archives that Maven downloads into the user's cache.
type Jars string

// The sets. Each has its own POM in this directory.
const (
	ServerJars Jars = "server" // Apache Kafka 4.4.0: broker and Java clients
	// Apache Kafka 4.3.1: command-line tools, Connect, MirrorMaker 2
	ToolsJars   Jars = "tools"
	StreamsJars Jars = "streams" // Apache Kafka 4.4.0: Streams and its tools
	// Apache Kafka 3.9.1: the oldest broker whose directories Jocko imports
	Server39Jars Jars = "server39"
	SpringJars   Jars = "spring" // Spring for Apache Kafka 4.1.3: the embedded broker
	TieredJars   Jars = "tiered" // Apache Kafka 4.4.0: the broker with LocalTieredStorage
)

//go:embed server.pom.xml server39.pom.xml spring.pom.xml streams.pom.xml tiered.pom.xml tools.pom.xml
var poms embed.FS

var fetching sync.Mutex

// Dir returns the directory that holds the set's jars, downloading them if necessary. It needs mvn in PATH. A marker
// file, written last, indicates a complete set. Concurrent processes are safe, since each fills its own directory
// and renames it into place.
func (j Jars) Dir(ctx context.Context) (string, error) {
	fetching.Lock()
	defer fetching.Unlock()
	dir, err := j.cacheDir()
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(dir, ".complete")); err == nil {
		return dir, nil
	}
	return dir, j.fetch(ctx, dir)
}

// cacheDir returns the set's directory. Its name includes the POM's checksum, so a changed POM gets a new directory.
func (j Jars) cacheDir() (string, error) {
	if home := os.Getenv("JOCKO_KAFKA_HOME"); home != "" {
		return filepath.Join(home, string(j)), nil
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	pom, err := poms.ReadFile(string(j) + ".pom.xml")
	if err != nil {
		return "", err
	}
	return filepath.Join(cache, "jocko", fmt.Sprintf("kafka-%s-%08x", j, checksum(pom))), nil
}

func (j Jars) fetch(ctx context.Context, dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), ".fetch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	pom, err := poms.ReadFile(string(j) + ".pom.xml")
	if err != nil {
		return err
	}
	pomFile := filepath.Join(tmp, "pom.xml")
	if err := os.WriteFile(pomFile, pom, 0o644); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	jars := filepath.Join(tmp, "jars")
	out, err := exec.CommandContext(ctx, "mvn", "-q", "-B", "-f", pomFile,
		"dependency:copy-dependencies", "-DoutputDirectory="+jars).CombinedOutput()
	if err != nil {
		return fmt.Errorf("fetch Kafka's %s jars with mvn: %w\n%s", j, err, out)
	}
	if err := removeLogBackends(jars); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(jars, ".complete"), nil, 0o644); err != nil {
		return err
	}
	err = os.Rename(jars, dir)
	if _, statErr := os.Stat(filepath.Join(dir, ".complete")); err != nil && statErr == nil {
		return nil // another process finished first
	}
	return err
}

// removeLogBackends leaves slf4j-simple as the only logging back end.
func removeLogBackends(dir string) error {
	var errs []error
	for _, pattern := range []string{"log4j-slf4j-impl-*.jar", "slf4j-reload4j-*.jar"} {
		names, err := filepath.Glob(filepath.Join(dir, pattern))
		errs = append(errs, err)
		for _, name := range names {
			errs = append(errs, os.Remove(name))
		}
	}
	return errors.Join(errs...)
}

// ClassPath returns the class path of the set.
func (j Jars) ClassPath(ctx context.Context) (string, error) {
	dir, err := j.Dir(ctx)
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "*"), nil
}

// Jar returns the path of the set's only jar whose name begins with prefix, such as "kafka-clients-".
func (j Jars) Jar(ctx context.Context, prefix string) (string, error) {
	dir, err := j.Dir(ctx)
	if err != nil {
		return "", err
	}
	names, err := filepath.Glob(filepath.Join(dir, prefix+"[0-9]*.jar"))
	if err != nil {
		return "", err
	}
	if len(names) != 1 {
		return "", fmt.Errorf("want one jar %s*.jar in %s, found %d", prefix, dir, len(names))
	}
	return names[0], nil
}

var tools = map[string]string{
	"topics":                 "org.apache.kafka.tools.TopicCommand",
	"configs":                "kafka.admin.ConfigCommand",
	"delegation-tokens":      "org.apache.kafka.tools.DelegationTokenCommand",
	"features":               "org.apache.kafka.tools.FeatureCommand",
	"log-dirs":               "org.apache.kafka.tools.LogDirsCommand",
	"delete-records":         "org.apache.kafka.tools.DeleteRecordsCommand",
	"offsets":                "org.apache.kafka.tools.GetOffsetShell",
	"metadata-quorum":        "org.apache.kafka.tools.MetadataQuorumCommand",
	"cluster":                "org.apache.kafka.tools.ClusterTool",
	"api-versions":           "org.apache.kafka.tools.BrokerApiVersionsCommand",
	"console-producer":       "org.apache.kafka.tools.ConsoleProducer",
	"console-consumer":       "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"perf-producer":          "org.apache.kafka.tools.ProducerPerformance",
	"perf-consumer":          "org.apache.kafka.tools.ConsumerPerformance",
	"verifiable-producer":    "org.apache.kafka.tools.VerifiableProducer",
	"verifiable-consumer":    "org.apache.kafka.tools.VerifiableConsumer",
	"consumer-groups":        "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"share-groups":           "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"groups":                 "org.apache.kafka.tools.GroupsCommand",
	"transactions":           "org.apache.kafka.tools.TransactionsCommand",
	"streams-groups":         "org.apache.kafka.tools.streams.StreamsGroupCommand",
	"streams-reset":          "org.apache.kafka.tools.StreamsResetter",
	"connect-distributed":    "org.apache.kafka.connect.cli.ConnectDistributed",
	"connect-mirror":         "org.apache.kafka.connect.mirror.MirrorMaker",
	"dump-log":               "org.apache.kafka.tools.DumpLogSegments",
	"reassign":               "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
	"leader-election":        "org.apache.kafka.tools.LeaderElectionCommand",
	"acls":                   "org.apache.kafka.tools.AclCommand",
}

// Tool returns a command that runs one of Kafka's command-line tools, by its short name ("topics",
// "dump-log", ...).
func Tool(ctx context.Context, name string, args ...string) (*exec.Cmd, error) {
	class, ok := tools[name]
	if !ok {
		return nil, fmt.Errorf("unknown Kafka tool %q", name)
	}
	jars := ToolsJars
	if strings.HasPrefix(name, "streams-") {
		jars = StreamsJars
	}
	cp, err := jars.ClassPath(ctx)
	if err != nil {
		return nil, err
	}
	return Java(ctx, cp, class, args...), nil
}

// Java returns a command that runs a Java class with a small heap and quiet logging.
func Java(ctx context.Context, classPath, class string, args ...string) *exec.Cmd {
	java := []string{
		"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", classPath, class,
	}
	return exec.CommandContext(ctx, "java", append(java, args...)...)
}
