package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/security/clientconfig"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newUser() *cobra.Command {
	return commandGroup("user", "Create, list and delete SCRAM users",
		newUserUpsert(true), newUserUpsert(false), newUserList(), newUserDelete())
}

// userChange is the outcome of a change to a user, as printed with --format json.
type userChange struct {
	User     string `json:"user"`
	Result   string `json:"result"`             // created, altered, deleted or planned
	Password string `json:"password,omitempty"` // if it was generated and not written to a file
}

// print prints the change, which participle names.
func (c userChange) print(cmd *cobra.Command, format outputFormat, participle string) error {
	if format.json() {
		return writeJSON(cmd.OutOrStdout(), c)
	}
	text := oneLine(c.User) + " " + describeResult(c.Result, participle) + "\n"
	if c.Password != "" {
		text += "password: " + c.Password + "\n"
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), text)
	return err
}

// userUpsert holds the flags of user create and user set-password.
type userUpsert struct {
	conn                     connection
	format                   outputFormat
	create, dryRun           bool
	passwordFile, configFile string
}

func newUserUpsert(create bool) *cobra.Command {
	u := userUpsert{create: create}
	cmd := &cobra.Command{
		Use:   "set-password USER",
		Short: "Change a user's password",
		Long: `Set a user's password for SCRAM-SHA-256 and SCRAM-SHA-512. Without --password-file, a random
password is generated and printed once. Open connections and delegation tokens keep working, so if the old
password was stolen, delete the user and create it again instead.`,
		Example: "  jocko user set-password alice --password-file password.txt",
		Args:    cobra.MatchAll(requireArgs("USER"), maxArgs(1)),
		RunE:    func(cmd *cobra.Command, args []string) error { return u.run(cmd, args[0]) },
	}
	if create {
		cmd.Use, cmd.Short = "create USER", "Create a user"
		cmd.Long = `Create a user for SCRAM-SHA-256 and SCRAM-SHA-512. Without --password-file, a random password is
generated and printed once. Grant the user access with jocko acl create.`
		cmd.Example = "  jocko user create alice\n  jocko user create alice --write-config alice.properties"
	}
	cmd.Flags().StringVar(&u.passwordFile, "password-file", "", "read the password from `FILE`, or from standard input for -")
	cmd.Flags().StringVar(&u.configFile, "write-config", "",
		"write the user's Kafka client properties to a new `FILE` instead of printing the password")
	addDryRunFlag(cmd, &u.dryRun)
	u.conn.addFlags(cmd)
	u.format.addFlag(cmd)
	return cmd
}

func (u *userUpsert) run(cmd *cobra.Command, user string) (err error) {
	participle := "altered"
	if u.create {
		participle = "created"
	}
	change := userChange{User: user, Result: resultOf(u.dryRun, participle)}
	password := rand.Text()
	if u.passwordFile != "" {
		if password, err = readPasswordFile(u.passwordFile, cmd.InOrStdin()); err != nil {
			return err
		}
	} else if u.configFile == "" && !u.dryRun {
		change.Password = password
	}
	err = u.conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
		if err := client.CheckUser(ctx, adm, user, !u.create); err != nil {
			return err
		}
		if u.dryRun {
			return cmp.Or(u.checkConfigFile(), client.CheckUserChange(ctx, adm, user))
		}
		// The file is written first, so that a generated password cannot be lost.
		if err := u.writeConfig(user, password); err != nil {
			return err
		}
		changed, err := client.SetUserPassword(ctx, adm, user, password)
		if !changed && u.configFile != "" && errors.Is(err, kerr.ClusterAuthorizationFailed) {
			_ = os.Remove(u.configFile)
		}
		return err
	})
	if err != nil {
		return err
	}
	return change.print(cmd, u.format, participle)
}

// checkConfigFile is the dry run of writeConfig.
func (u *userUpsert) checkConfigFile() error {
	if u.configFile == "" {
		return nil
	}
	return checkNewFile(u.configFile)
}

// writeConfig writes the connection's address and trust settings with the user's credentials, if requested.
func (u *userUpsert) writeConfig(user, password string) error {
	if u.configFile == "" {
		return nil
	}
	protocol, err := clientconfig.ParseProtocol(u.conn.properties)
	if err != nil {
		return err
	}
	p := make(config.Map)
	for name, value := range u.conn.properties { // any other property may hold a secret of the administrator
		if strings.HasPrefix(name, "ssl.truststore.") || slices.Contains([]string{
			clientconfig.BootstrapServers, "ssl.enabled.protocols", "ssl.protocol", "ssl.cipher.suites",
			"ssl.endpoint.identification.algorithm",
		}, name) {
			p[name] = value
		}
	}
	clientconfig.SetProtocol(p, protocol.UsesTLS(), true)
	p[clientconfig.SASLMechanism] = clientconfig.DefaultMechanism
	clientconfig.SetPassword(p, user, password, false)
	text, err := encodeClientProperties(p)
	if err != nil {
		return err
	}
	return writeSecretFile(u.configFile, text)
}

func newUserList() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List users",
		Example: "  jocko user list",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return queryPartial(cmd, &conn, format, client.ListUsers, func(out io.Writer, users []client.User) error {
				var rows [][]string
				for _, u := range users {
					rows = append(rows, []string{oneLine(u.User), strings.Join(u.Mechanisms, ",")})
				}
				return writeTable(out, []string{"USER", "MECHANISMS"}, rows)
			})
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func newUserDelete() *cobra.Command {
	var conn connection
	var format outputFormat
	var confirmation consent
	cmd := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user",
		Long: `Delete a user's credentials and delegation tokens, and close the user's connections. The user's ACLs
and quotas remain. The command warns if the user is the last super user.`,
		Example: "  jocko user delete alice",
		Args:    cobra.MatchAll(requireArgs("USER"), maxArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			user := args[0]
			if err := confirmUserDeletion(cmd, &conn, confirmation, user); err != nil {
				return err
			}
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				if confirmation.dryRun {
					if err := client.CheckUserDeletion(ctx, adm, user); err != nil {
						return err
					}
					return userChange{User: user, Result: client.ResultPlanned}.print(cmd, format, "deleted")
				}
				if err := client.DeleteUser(ctx, adm, user); err != nil {
					return err
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "Any ACLs of the user remain, and would apply to a new user of that name. To delete them: "+
					"jocko acl delete --principal %s\n", client.ShellQuote("User:"+user))
				return userChange{User: user, Result: "deleted"}.print(cmd, format, "deleted")
			})
		},
	}
	confirmation.addFlags(cmd)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

// confirmUserDeletion returns nil if the deletion may continue. It warns of the last super user even if it does not prompt.
func confirmUserDeletion(cmd *cobra.Command, conn *connection, confirmation consent, user string) error {
	var warning string
	err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
		warning, err = client.LastSuperUserWarning(ctx, adm, user)
		return err
	})
	// If nobody can act on the warning, a broker that does not respond must not prevent a revocation.
	if err != nil && (confirmation.dryRun || confirmation.willPrompt(cmd)) {
		return err
	}
	if warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", warning)
	}
	return confirmation.confirmOnCluster(cmd, conn, func(ctx context.Context, adm client.Client, _ io.Writer) (string, error) {
		prompt := fmt.Sprintf("Delete the password and the delegation tokens of %s, and close that user's connections?", oneLine(user))
		return prompt, client.CheckUserDeletion(ctx, adm, user)
	})
}
