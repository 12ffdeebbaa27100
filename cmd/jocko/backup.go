package main

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

func newBackup() *cobra.Command {
	commands := []*cobra.Command{
		newBackupStatus(), newBackupCheckpoint(), newBackupList(), newBackupVerify(), newBackupRestore(), newBackupExport(), newBackupReset(),
		newBackupExpire(), newBackupAcceptLoss(), newBackupAbandon(),
	}
	for _, cmd := range commands {
		cmd.Args = cobra.MatchAll(checkURLSyntax, cmd.Args)
	}
	cmd := commandGroup("backup", "Check the online backup of a running cluster, and restore topics from it", commands...)
	cmd.Long = `The online backup continuously copies a running cluster to the bucket or directory that the config
remote.storage.url names. A checkpoint is a state of the cluster in that backup that you can
restore. To copy the directories of stopped nodes instead, see jocko offline-backup.`
	return cmd
}

// checkURLSyntax rejects an invalid URL before another error can quote it, because it may hold a secret.
func checkURLSyntax(_ *cobra.Command, args []string) error {
	for _, arg := range args {
		if !bucket.IsURL(arg) {
			continue
		}
		if err := bucket.CheckURL(arg); err != nil {
			return err
		}
	}
	return nil
}

// optionalURL accepts no argument, or one URL. For any other argument, the error says what the user may have meant.
func optionalURL(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		switch dirURL := findDirectoryURL(arg); {
		case bucket.IsURL(arg):
		case dirURL != "":
			return fmt.Errorf("%s holds an online backup, whose URL is %s", arg, dirURL)
		case cmd.Name() == "restore", cmd.Name() == "verify":
			return fmt.Errorf("%s is not the URL of a bucket: for a topic, use --topic %[1]s; "+
				"for the backup of a stopped node, use `jocko offline-backup %s`", arg, cmd.Name())
		default:
			return fmt.Errorf("%s is not the URL of a bucket, such as s3://BUCKET/PREFIX or file:///DIRECTORY", arg)
		}
	}
	return maxArgs(1)(cmd, args)
}

// findDirectoryURL returns the URL of the online backup in a directory, or "" if the directory holds none.
func findDirectoryURL(dir string) string {
	if _, err := os.Stat(filepath.Join(dir, "checkpoints")); err != nil {
		return ""
	}
	u := url.URL{Scheme: "file", Path: "/" + strings.TrimPrefix(filepath.ToSlash(vfs.Resolve(dir)), "/")}
	return u.String()
}
