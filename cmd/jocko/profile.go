package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
)

func newProfile() *cobra.Command {
	cmd := commandGroup("profile", "Save and select connection settings",
		newProfileSave(), newProfileUse(), newProfileList(), newProfileDelete())
	cmd.Long = `A profile holds the address and the TLS and SASL settings for a cluster, as a file of Kafka client
properties that only you can read. Profiles are stored in jocko/profiles in your configuration
directory, such as ~/.config. Commands use the current profile, or the one that --profile names.`
	return cmd
}

const (
	profileSuffix      = ".properties"
	currentProfileFile = "current"
)

var profileName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// profileFile returns the path of a file in the profiles directory.
func profileFile(name string) (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "jocko", "profiles", name), err
}

func profilePath(name string) (string, error) {
	if !profileName.MatchString(name) {
		return "", usagef("invalid profile name %q: use letters, digits, '.', '_' and '-'", name)
	}
	return profileFile(name + profileSuffix)
}

func readProfile(name string) (config.Map, error) {
	path, err := profilePath(name)
	if err != nil {
		return nil, err
	}
	p, err := clientconfig.ReadRawProperties(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, missingProfileError(name)
	}
	return p, err
}

func missingProfileError(name string) error {
	return fmt.Errorf("profile %s does not exist: see `jocko profile list`", name)
}

// saveProfile creates or replaces a profile.
func saveProfile(name string, p config.Map) error {
	path, err := profilePath(name)
	if err != nil {
		return err
	}
	text, err := encodeClientProperties(p)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return replaceSecretFile(path, text)
}

// currentProfile returns the name of the current profile, or "".
func currentProfile() string {
	path, err := profileFile(currentProfileFile)
	if err != nil {
		return ""
	}
	name, _ := textfile.Read(path)
	return strings.TrimSpace(string(name))
}

// profileKey is the context key for the name of the saved profile that a command connects with.
type profileKey struct{}

// profileInUse returns the name of the saved profile that cmd has loaded for its connection, or "".
func profileInUse(cmd *cobra.Command) string {
	name, _ := cmd.Context().Value(profileKey{}).(string)
	return name
}

// setCurrentProfile selects a profile, or none if name is "".
func setCurrentProfile(name string) error {
	path, err := profileFile(currentProfileFile)
	if err != nil || name == currentProfile() {
		return err
	}
	return replaceSecretFile(path, []byte(name+"\n"))
}

// profileNames returns the names of the profiles, sorted.
func profileNames() (names []string) {
	dir, err := profileFile("")
	if err != nil {
		return nil
	}
	entries, _ := vfs.ReadOSDir(dir)
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), profileSuffix); ok {
			names = append(names, name)
		}
	}
	return names
}

func completeProfiles(_ *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return filterByPrefix(prefix, nil, profileNames()), cobra.ShellCompDirectiveNoFileComp
}

func newProfileSave() *cobra.Command {
	var conn connection
	var registry schemaRegistryFlags
	var consent consent
	cmd := &cobra.Command{
		Use:   "save NAME",
		Short: "Save the given connection settings as a profile",
		Example: `  jocko profile save prod --bootstrap kafka-1:9092 --tls-ca ca.pem --sasl-user alice
  jocko profile save staging --command-config client.properties`,
		Args: cobra.MatchAll(requireArgs("NAME"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := conn.options(); err != nil {
				return err
			}
			p, err := registry.loadProperties()
			if err == nil {
				_, err = newExternalRegistry(p, conn.timeout, printWarnings(cmd))
			}
			if err != nil {
				return err
			}
			clientconfig.DeleteProperties(conn.properties, clientconfig.SchemaRegistryPrefix)
			maps.Copy(conn.properties, p)
			saved, err := clientconfig.RestoreReferences(conn.properties, conn.rawProperties)
			if err != nil {
				return err
			}
			if slices.Contains(profileNames(), args[0]) {
				if err := confirmProfileLoss(cmd, consent, "Replace", args[0]); err != nil {
					return err
				}
			}
			if consent.dryRun {
				_, err = profilePath(args[0])
			} else {
				err = saveProfile(args[0], saved)
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "profile %s %s\n", args[0], describeResult(resultOf(consent.dryRun, "saved"), "saved"))
			return err
		},
	}
	consent.addFlags(cmd)
	conn.addFlags(cmd)
	registry.register(cmd)
	return cmd
}

// confirmProfileLoss returns nil if a profile may be deleted or replaced. The profile may have the only copy of a generated password.
func confirmProfileLoss(cmd *cobra.Command, consent consent, verb, name string) error {
	return consent.confirm(cmd, func(io.Writer) (string, error) {
		return fmt.Sprintf("%s profile %s, and lose the addresses and credentials that are saved in it?", verb, name), nil
	})
}

func newProfileUse() *cobra.Command {
	var none, dryRun bool
	cmd := &cobra.Command{
		Use:               "use NAME",
		Short:             "Select the profile that commands use by default",
		Example:           "  jocko profile use prod\n  jocko profile use --none",
		Args:              maxArgs(1),
		ValidArgsFunction: completeProfiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if none == (len(args) == 1) {
				return usagef("give either NAME or --none")
			}
			name, subject := "", "no profile"
			if !none {
				name, subject = args[0], "profile "+args[0]
				if _, err := readProfile(name); err != nil {
					return err
				}
			}
			if dryRun {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), subject, "would be used")
				return err
			}
			return setCurrentProfile(name)
		},
	}
	cmd.Flags().BoolVar(&none, "none", false, "use no profile")
	addDryRunFlag(cmd, &dryRun)
	return cmd
}

// profileSummary is a profile as printed with --format json.
type profileSummary struct {
	Name      string `json:"name"`
	Current   bool   `json:"current"`
	Bootstrap string `json:"bootstrap"`
	Protocol  string `json:"security_protocol"`
}

func newProfileList() *cobra.Command {
	var format outputFormat
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List profiles",
		Example: "  jocko profile list",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			list := []profileSummary{}
			var rows [][]string
			for _, name := range profileNames() {
				p, err := readProfile(name)
				if err != nil {
					return err
				}
				protocol := p[clientconfig.SecurityProtocol]
				if !config.Reference.MatchString(protocol) {
					parsed, err := clientconfig.ParseProtocol(p)
					if err != nil {
						return fmt.Errorf("profile %s: %w", name, err)
					}
					protocol = parsed.String()
				}
				s := profileSummary{name, name == currentProfile(), p[clientconfig.BootstrapServers], protocol}
				if s.Current {
					name += " (current)"
				}
				list, rows = append(list, s), append(rows, []string{name, s.Protocol, s.Bootstrap})
			}
			return format.print(cmd, list, []string{"PROFILE", "PROTOCOL", "BOOTSTRAP"}, rows)
		},
	}
	format.addFlag(cmd)
	return cmd
}

func newProfileDelete() *cobra.Command {
	var consent consent
	cmd := &cobra.Command{
		Use:               "delete NAME",
		Short:             "Delete a profile",
		Example:           "  jocko profile delete staging",
		Args:              cobra.MatchAll(requireArgs("NAME"), maxArgs(1)),
		ValidArgsFunction: completeProfiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := profilePath(args[0])
			if err != nil {
				return err
			}
			_, err = os.Lstat(path)
			if errors.Is(err, fs.ErrNotExist) {
				return missingProfileError(args[0])
			}
			if err != nil {
				return err
			}
			if err := confirmProfileLoss(cmd, consent, "Delete", args[0]); err != nil {
				return err
			}
			if consent.dryRun {
				_, err := fmt.Fprintf(cmd.OutOrStdout(), "profile %s would be deleted\n", args[0])
				return err
			}
			if err := os.Remove(path); err != nil || args[0] != currentProfile() {
				return err
			}
			return setCurrentProfile("")
		},
	}
	consent.addFlags(cmd)
	return cmd
}
