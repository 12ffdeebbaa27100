package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/tool/bundle"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newDebug() *cobra.Command {
	return commandGroup("debug", "Collect diagnostics", newDebugBundle())
}

func newDebugBundle() *cobra.Command {
	var conn connection
	var admin []string
	cmd := &cobra.Command{
		Use:   "bundle [FILE]",
		Short: "Collect a cluster's state, configs, metrics and profiles in one archive",
		Long: `Write a .tar.gz archive with the health report, the doctor's report, the configs, the state of the
brokers, partitions, groups and log directories, and each broker's metrics and profiles. Profiles
need admin.pprof.enable. Nothing in the cluster is changed.

The archive has no records, and secrets are redacted. It does name hosts, topics, groups and
clients, so only its owner can read the file. An existing file is not overwritten.

manifest.json lists what could not be collected, and why. The exit code is then 3. No credentials are
sent to admin endpoints, so those that require some are listed there too.`,
		Example: `  jocko debug bundle
  jocko debug bundle incident.tar.gz --admin kafka-1:9680,kafka-2:9680`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "jocko-bundle-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			opt := bundle.Options{Timeout: 3 * conn.timeout} // a part needs several requests
			opt.Dial, _ = cmd.Context().Value(dialerKey{}).(dialFunc)
			for _, address := range admin {
				opt.AdminAddresses = append(opt.AdminAddresses, adminAddress(address))
			}
			var manifest *bundle.Manifest
			err := conn.adminWithoutDeadline(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
				manifest, err = writeBundle(ctx, adm, path, opt)
				return err
			})
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "wrote %s with %s\n", oneLine(path), client.Plural(int64(len(manifest.Files)), "file"))
			var missing []string
			for _, m := range manifest.Missing {
				missing = append(missing, m.File+": "+oneLine(m.Reason))
			}
			if err := problemsError("the bundle is incomplete", missing); err != nil {
				return &unknownError{err}
			}
			return nil
		},
	}
	cmd.Flags().StringSliceVar(&admin, "admin", nil,
		"admin endpoints as `host:port`, comma separated (default each broker's host with the port of its admin.listener)")
	conn.addFlags(cmd)
	return cmd
}

// writeBundle creates a private file at path. It removes the file if it fails.
func writeBundle(ctx context.Context, adm client.Client, path string, opt bundle.Options) (*bundle.Manifest, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	manifest, err := bundle.Write(ctx, adm, file, opt)
	if err := cmp.Or(err, file.Close()); err != nil {
		return nil, errors.Join(err, vfs.RemoveIfExists(vfs.OS(), path))
	}
	return manifest, nil
}
