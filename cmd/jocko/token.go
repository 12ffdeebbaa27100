package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

func newToken() *cobra.Command {
	cmd := commandGroup("token", "Create, list, renew and expire delegation tokens",
		newTokenCreate(), newTokenList(), newTokenRenew(), newTokenExpire())
	cmd.Long = `A delegation token is a short-lived credential with the permissions of its owner. The brokers need
delegation.token.secret.key, and these commands need a connection that is authenticated by other
means. To log in with a token, use --sasl-delegation-token with its ID and HMAC.`
	return cmd
}

// tokenSummary is a delegation token as printed with --format json.
type tokenSummary struct {
	ID          string    `json:"id"`
	HMAC        string    `json:"hmac,omitempty"` // base64; only from token create
	Owner       string    `json:"owner"`
	Renewers    []string  `json:"renewers"`
	Expires     time.Time `json:"expires"`
	MaxLifetime time.Time `json:"renewable_until"`
}

func summarizeToken(t kadm.DelegationToken) tokenSummary {
	s := tokenSummary{
		ID: t.TokenID, Owner: t.Owner.Type + ":" + t.Owner.Name, Renewers: []string{},
		Expires: t.ExpiryTimestamp.UTC(), MaxLifetime: t.MaxTimestamp.UTC(),
	}
	for _, r := range t.Renewers {
		s.Renewers = append(s.Renewers, r.Type+":"+r.Name)
	}
	return s
}

func newTokenCreate() *cobra.Command {
	var conn connection
	var format outputFormat
	var owner string
	var renewers []string
	var token kadm.CreateDelegationToken
	var dryRun bool
	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Create a token and print its ID and HMAC",
		Example: "  jocko token create --max-lifetime 12h --renewer scheduler",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if owner != "" {
				token.Owner = new(kadm.Principal(client.ParsePrincipal(owner)))
			}
			for _, r := range renewers {
				token.Renewers = append(token.Renewers, kadm.Principal(client.ParsePrincipal(r)))
			}
			if dryRun {
				plan := func(ctx context.Context, adm client.Client) (tokenChange, error) {
					return tokenChange{Result: client.ResultPlanned}, client.CheckTokenCreation(ctx, adm, token)
				}
				return query(cmd, &conn, format, plan, func(out io.Writer, _ tokenChange) error {
					_, err := fmt.Fprintln(out, "a token would be created")
					return err
				})
			}
			return conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) error {
				created, err := adm.CreateDelegationToken(ctx, token)
				if err != nil {
					return err
				}
				s := summarizeToken(created)
				s.HMAC = base64.StdEncoding.EncodeToString(created.HMAC)
				return format.print(cmd, s, []string{"id", s.ID},
					[][]string{{"hmac", s.HMAC}, {"owner", s.Owner}, {"expires", s.Expires.Format(time.RFC3339)}})
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&owner, "owner", "", "create the token for another `PRINCIPAL`")
	f.StringArrayVar(&renewers, "renewer", nil, "`PRINCIPAL` that may renew the token besides its owner; may be repeated")
	f.DurationVar(&token.MaxLifetime, "max-lifetime", 0, "time after which the token cannot be renewed (default: the broker's)")
	addDryRunFlag(cmd, &dryRun)
	conn.addFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func newTokenList() *cobra.Command {
	var conn connection
	var format outputFormat
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the tokens that you may describe",
		Example: "  jocko token list",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return queryPartial(cmd, &conn, format, listTokens, printTokens)
		},
	}
	conn.addFlags(cmd)
	conn.addWatchFlags(cmd)
	format.addFlag(cmd)
	return cmd
}

func listTokens(ctx context.Context, adm client.Client) ([]tokenSummary, error) {
	tokens, err := adm.DescribeDelegationTokens(ctx)
	list := []tokenSummary{}
	for _, t := range tokens {
		list = append(list, summarizeToken(t))
	}
	return list, err
}

func printTokens(out io.Writer, tokens []tokenSummary) error {
	var rows [][]string
	for _, t := range tokens {
		rows = append(rows, []string{
			t.ID, oneLine(t.Owner), orDash(oneLine(strings.Join(t.Renewers, ","))),
			t.Expires.Format(time.RFC3339), t.MaxLifetime.Format(time.RFC3339),
		})
	}
	return writeTable(out, []string{"ID", "OWNER", "RENEWERS", "EXPIRES", "RENEWABLE-UNTIL"}, rows)
}

// defaultTokenPeriod selects the broker's default renewal period, or immediate expiry (KIP-48).
const defaultTokenPeriod = -time.Millisecond

func newTokenRenew() *cobra.Command {
	cmd := &cobra.Command{Use: "renew ID", Short: "Extend a token by the broker's renewal period", Example: "  jocko token renew Xq3k9TzWQ0a"}
	u := newTokenUpdate(cmd)
	addDryRunFlag(cmd, &u.consent.dryRun)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return u.run(cmd, args[0], "renewed", func(ctx context.Context, adm client.Client, hmac []byte) (time.Time, error) {
			return adm.RenewDelegationToken(ctx, hmac, defaultTokenPeriod)
		})
	}
	return cmd
}

func newTokenExpire() *cobra.Command {
	cmd := &cobra.Command{Use: "expire ID", Short: "Revoke a token", Example: "  jocko token expire Xq3k9TzWQ0a"}
	u := newTokenUpdate(cmd)
	u.consent.addFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		describeLoss := func(ctx context.Context, adm client.Client, _ io.Writer) (string, error) {
			token, err := findToken(ctx, adm, args[0])
			return fmt.Sprintf("Permanently revoke token %s of %s? Its clients can then no longer log in.", args[0], oneLine(token.Owner.Name)), err
		}
		if err := u.consent.confirmOnCluster(cmd, &u.conn, describeLoss); err != nil {
			return err
		}
		return u.run(cmd, args[0], "expired", func(ctx context.Context, adm client.Client, hmac []byte) (time.Time, error) {
			_, err := adm.ExpireDelegationToken(ctx, hmac, defaultTokenPeriod)
			return time.Time{}, err
		})
	}
	return cmd
}

// tokenChange is what `token renew`, `token expire` and `token create --dry-run` print with --format json.
type tokenChange struct {
	ID      string    `json:"id,omitempty"`
	Result  string    `json:"result"`           // renewed, expired or planned
	Expires time.Time `json:"expires,omitzero"` // after a renewal
}

// tokenUpdate holds the flags that token renew and token expire share.
type tokenUpdate struct {
	conn    connection
	format  outputFormat
	consent consent
}

// newTokenUpdate adds the argument ID, and the connection and output flags, to cmd.
func newTokenUpdate(cmd *cobra.Command) *tokenUpdate {
	u := new(tokenUpdate)
	cmd.Args = cobra.MatchAll(requireArgs("ID"), maxArgs(1))
	u.conn.addFlags(cmd)
	u.format.addFlag(cmd)
	return u
}

// run calls update for the token with a given ID. update returns the new expiry time, or zero if there is none, and participle
// names its effect. The protocol identifies a token by its HMAC, which is a secret and does not belong on a command line.
func (u *tokenUpdate) run(cmd *cobra.Command, id, participle string, update func(context.Context, client.Client, []byte) (time.Time, error)) error {
	change := func(ctx context.Context, adm client.Client) (tokenChange, error) {
		c := tokenChange{ID: id, Result: resultOf(u.consent.dryRun, participle)}
		token, err := findToken(ctx, adm, c.ID)
		if err != nil || u.consent.dryRun {
			return c, err
		}
		expires, err := update(ctx, adm, token.HMAC)
		c.Expires = expires.UTC()
		return c, err
	}
	return query(cmd, &u.conn, u.format, change, func(out io.Writer, c tokenChange) error {
		text := c.ID + " " + describeResult(c.Result, participle)
		if !c.Expires.IsZero() {
			text += " until " + c.Expires.Format(time.RFC3339)
		}
		_, err := fmt.Fprintln(out, text)
		return err
	})
}

// findToken returns the token with an ID, among those that the client may describe.
func findToken(ctx context.Context, adm client.Client, id string) (kadm.DelegationToken, error) {
	tokens, err := adm.DescribeDelegationTokens(ctx)
	if err != nil {
		return kadm.DelegationToken{}, err
	}
	at := slices.IndexFunc(tokens, func(t kadm.DelegationToken) bool { return t.TokenID == id })
	if at < 0 {
		return kadm.DelegationToken{}, fmt.Errorf("token %s does not exist, or you may not describe it: see `jocko token list`", id)
	}
	return tokens[at], nil
}
