package main

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// query connects, runs call under a single deadline, and prints its result as JSON or with printText. It repeats that
// for --watch, if the command has called addWatchFlags.
func query[T any](cmd *cobra.Command, conn *connection, format outputFormat,
	call func(context.Context, client.Client) (T, error), printText func(io.Writer, T) error,
) error {
	withoutItems := func(ctx context.Context, adm client.Client) (result T, failed, err error) {
		result, err = call(ctx, adm)
		return result, nil, err
	}
	return queryItems(cmd, conn, format, withoutItems, printText)
}

// queryItems is like query for a call whose items may fail individually. It prints the result despite failed, and then
// returns that error.
func queryItems[T any](cmd *cobra.Command, conn *connection, format outputFormat,
	call func(context.Context, client.Client) (result T, failed, err error), printText func(io.Writer, T) error,
) error {
	return conn.show(cmd, format, func(out io.Writer) error {
		var result T
		var failed error
		err := conn.admin(cmd.Context(), func(ctx context.Context, adm client.Client) (err error) {
			result, failed, err = call(ctx, adm)
			return err
		})
		if err != nil {
			return err
		}
		return errors.Join(printResult(out, format, result, printText), failed)
	})
}

// printResult prints result as JSON or with printText.
func printResult[T any](w io.Writer, format outputFormat, result T, printText func(io.Writer, T) error) error {
	if format.json() {
		return writeJSON(w, result)
	}
	return printText(w, result)
}
