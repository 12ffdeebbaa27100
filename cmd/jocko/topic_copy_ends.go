package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/copier"
	"github.com/travisjeffery/jocko/internal/tool/records"
	"github.com/travisjeffery/jocko/internal/tool/schemaregistry"
)

// targetFlags holds the flags that select another cluster or registry for the target of a copy.
type targetFlags struct {
	bootstrap, profile, commandConfig, registry string
}

// addFlags returns the names of the flags.
func (t *targetFlags) addFlags(cmd *cobra.Command) []string {
	f := cmd.Flags()
	f.StringVar(&t.bootstrap, "to", "", "`host:port` of the target's cluster")
	f.StringVar(&t.profile, "to-profile", "", "connect to the target's cluster with the saved profile `NAME`")
	f.StringVar(&t.commandConfig, "to-command-config", "", "connect to the target's cluster with the client properties in `FILE`")
	f.StringVar(&t.registry, "to-schema-registry", "", "`URL` of the target's registry, if that is external and not in its profile")
	cmd.MarkFlagsMutuallyExclusive("to-profile", "to-command-config")
	_ = cmd.RegisterFlagCompletionFunc("to-profile", completeProfiles)
	_ = cmd.RegisterFlagCompletionFunc("to", cobra.NoFileCompletions)
	_ = cmd.RegisterFlagCompletionFunc("to-schema-registry", cobra.NoFileCompletions)
	return []string{"to", "to-profile", "to-command-config", "to-schema-registry"}
}

func (t *targetFlags) isOtherCluster() bool { return t.bootstrap+t.profile+t.commandConfig != "" }

// loadProperties returns the client properties of the target's cluster. The environment and the current profile describe the source's
// cluster, so neither applies.
func (t *targetFlags) loadProperties() (config.Map, error) {
	raw, err := readProperties(t.commandConfig, t.profile)
	if err != nil {
		return nil, err
	}
	resolved, err := clientconfig.ResolveProperties(raw)
	if err != nil {
		return nil, err
	}
	p := config.Map{}
	maps.Copy(p, resolved)
	if p[clientconfig.BootstrapServers] = cmp.Or(t.bootstrap, p[clientconfig.BootstrapServers]); p[clientconfig.BootstrapServers] == "" {
		return nil, usagef("the target's properties have no %s: add --to", clientconfig.BootstrapServers)
	}
	return p, nil
}

// copyEnds opens the source and the target of a copy.
type copyEnds struct {
	*topicCopy
	cmd     *cobra.Command
	closers []func()

	// own is the cluster of the connection flags once it is open, and ownRegistry has the properties of its external registry.
	own         *copier.Cluster
	ownRegistry config.Map
}

func (e *copyEnds) close() {
	for _, closeEnd := range e.closers {
		closeEnd()
	}
}

// openCluster connects to a cluster. registry has the properties of its external registry, if it has one.
func (e *copyEnds) openCluster(conn *connection, registry config.Map) (*copier.Cluster, error) {
	wire, err := conn.open(e.cmd.Context())
	if err != nil {
		return nil, err
	}
	e.closers = append(e.closers, wire.Close)
	adm := client.Wrap(wire)
	adm.SetTimeoutMillis(conn.timeoutMillis())
	external, err := newExternalRegistry(registry, conn.timeout, printWarnings(e.cmd))
	return &copier.Cluster{Admin: adm, Connect: conn.open, Registry: cmp.Or(external, schemaregistry.ForCluster(adm))}, err
}

func (e *copyEnds) openOwnCluster() (err error) {
	if e.own == nil {
		if e.ownRegistry, err = e.registry.loadProperties(); err == nil {
			e.own, err = e.openCluster(&e.conn, e.ownRegistry)
		}
	}
	return err
}

// openSource opens the topic with a name, or else the file.
func (e *copyEnds) openSource(topic string) (copier.Source, error) {
	warnOfTimeAsOffset(e.cmd, "offset", "until")
	start, end, err := (&consume{offset: e.offset, until: e.until, exit: true}).parseRange(time.Now())
	if err != nil {
		return nil, err
	}
	if until := end.Until; until != nil && until.Absolute == start.Absolute && until.At >= 0 && until.At < start.At {
		return nil, usagef("--until %s is before --offset %s", e.until, e.offset)
	}
	if e.fromFile != "" {
		files := []string{e.fromFile}
		inputs, closeInputs, err := openInputs(e.cmd.InOrStdin(), files)
		if err != nil {
			return nil, err
		}
		e.closers = append(e.closers, closeInputs)
		return copier.OpenFile(inputs[0], inputNames(files)[0], copier.FileRange{Partitions: e.partitions, Start: start, Until: end.Until})
	}
	if err := e.openOwnCluster(); err != nil {
		return nil, err
	}
	o := e.conn.consumeOptions(records.TopicSelector{Names: []string{topic}})
	o.Partitions, o.Start, o.End, o.Committed = e.partitions, start, end, true
	return copier.OpenTopic(e.cmd.Context(), *e.own, o)
}

// A copyFunc copies a source to a target.
type copyFunc func(*copier.Options, *copier.Counts) error

func (e *copyEnds) openTarget(source copier.Source) (copyFunc, error) {
	if e.toFile != "" {
		return func(o *copier.Options, counts *copier.Counts) error {
			return e.writeFile(func(out io.Writer) error { return copier.ToFile(e.cmd.Context(), source, out, o, counts) })
		}, nil
	}
	t := &e.target
	if t.Name == "" {
		t.Name = source.Describe().Topic
		if err := e.force.check("copy to", t.Name); err != nil {
			return nil, err
		}
	}
	conn, registry, err := e.chooseTargetConnection()
	if err != nil {
		return nil, err
	}
	cluster, err := e.openCluster(conn, registry)
	if err != nil {
		return nil, fmt.Errorf("the target's cluster: %w", err)
	}
	t.Cluster = *cluster
	t.IsSourceRegistry = func(isSameCluster bool) bool {
		sourceURL, targetURL := e.ownRegistry[registryURL], registry[registryURL]
		return e.fromFile == "" && sourceURL == targetURL && (isSameCluster || sourceURL != "")
	}
	return func(o *copier.Options, counts *copier.Counts) error {
		return copier.ToTopic(e.cmd.Context(), source, t, o, counts)
	}, nil
}

// chooseTargetConnection returns the connection to the target's cluster, and the properties of the target's external registry.
func (e *copyEnds) chooseTargetConnection() (conn *connection, registry config.Map, err error) {
	conn = &e.conn
	if e.to.isOtherCluster() {
		conn = &connection{timeout: e.conn.timeout, cmd: e.cmd, profile: e.to.profile}
		conn.properties, err = e.to.loadProperties()
		registry = conn.properties
	} else if registry = e.ownRegistry; registry == nil {
		registry, err = e.registry.loadProperties()
	}
	if e.to.registry != "" && e.to.registry != registry[registryURL] { // Saved credentials are only for the saved URL.
		registry = config.Map{registryURL: e.to.registry}
	}
	return conn, registry, err
}

// writeFile gives the file of --to-file its name only when it is complete and on disk.
func (e *copyEnds) writeFile(write func(io.Writer) error) error {
	path := e.toFile
	if path == "-" && !e.dryRun {
		useExactOutput(e.cmd)
		return write(e.cmd.OutOrStdout())
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: for a pipe, use --to-file -", path)
	} else if err == nil && !e.overwrite {
		return fmt.Errorf("%s exists: add --overwrite to replace it", path)
	}
	if e.dryRun {
		return cmp.Or(checkParent(path), write(io.Discard))
	}
	partial := path + ".partial"
	_ = os.Remove(partial) // A run that was killed has left it.
	f, err := os.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	created, statErr := f.Stat()
	err = cmp.Or(statErr, write(f), f.Sync(), f.Close())
	if current, _ := os.Stat(partial); !os.SameFile(created, current) {
		return cmp.Or(err, fmt.Errorf("another process is writing %s", path))
	}
	if err != nil {
		return errors.Join(err, os.Remove(partial))
	}
	if err := os.Rename(partial, path); err != nil {
		return err
	}
	return vfs.OS().SyncDir(filepath.Dir(path))
}
