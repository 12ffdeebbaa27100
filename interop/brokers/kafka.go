package brokers

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/travisjeffery/jocko/test/ports"
)

// clusterID is the arbitrary base64 UUID with which every Kafka broker is formatted.
const clusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// kafkaArgs returns Kafka's command line, with the JVM flags of its start script.
func (b *Broker) kafkaArgs(ctx context.Context) ([]string, error) {
	classPath, err := cmp.Or(b.opt.Jars, ServerJars).ClassPath(ctx)
	if err != nil {
		return nil, err
	}
	props := b.opt.Properties
	if props == "" {
		if props, err = b.prepareKafka(ctx, classPath); err != nil {
			return nil, err
		}
	}
	heap := b.opt.Heap
	if heap == "" {
		heap = "1g"
	}
	argv := []string{
		"java", "-Xmx" + heap, "-Xms" + heap, "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent",
		"-Djava.awt.headless=true",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-Dorg.slf4j.simpleLogger.showDateTime=true",
	}
	argv = append(argv, b.opt.Java...)
	return append(argv, "-cp", classPath, "kafka.Kafka", props), nil
}

// prepareKafka writes the configuration of a combined broker and controller, and formats its storage on first use. It
// returns the configuration's path.
func (b *Broker) prepareKafka(ctx context.Context, classPath string) (string, error) {
	controller, err := ports.Find()
	if err != nil {
		return "", err
	}
	props, err := b.writeProperties([][2]string{
		{"process.roles", "broker,controller"},
		{"node.id", "1"},
		{"listeners", fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d", b.Addr, controller)},
		{"advertised.listeners", "PLAINTEXT://" + b.Addr},
		{"controller.listener.names", "CONTROLLER"},
		{"controller.quorum.voters", fmt.Sprintf("1@127.0.0.1:%d", controller)},
		{"log.dirs", b.DataDir},
		{"offsets.topic.replication.factor", "1"},
		{"transaction.state.log.replication.factor", "1"},
		{"transaction.state.log.min.isr", "1"},
		{"share.coordinator.state.topic.replication.factor", "1"},
		{"share.coordinator.state.topic.min.isr", "1"},
	})
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(b.DataDir, "meta.properties")); err == nil {
		return props, nil
	}
	return props, FormatKafka(ctx, classPath, props, clusterID)
}

// FormatKafka formats the directories of a server.properties. Its error includes the tool's output.
func FormatKafka(ctx context.Context, classPath, properties, cluster string) error {
	out, err := exec.CommandContext(ctx, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", classPath,
		"kafka.tools.StorageTool", "format", "--cluster-id="+cluster, "-c", properties).CombinedOutput()
	if err != nil {
		return fmt.Errorf("format Kafka storage: %w\n%s", err, out)
	}
	return nil
}
