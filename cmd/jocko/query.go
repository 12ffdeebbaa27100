package main

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// query connects, runs call like connection.admin, and prints its result as JSON or with printText. It repeats that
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

// queryPartial is like query for a call that changes nothing, and whose result is valid if its error is a
// *client.Incomplete. It prints that result, and then returns an unknownError that names the missing parts. It does the
// same if the result is the last known state of a cluster without a controller.
func queryPartial[T any](cmd *cobra.Command, conn *connection, format outputFormat,
	call func(context.Context, client.Client) (T, error), printText func(io.Writer, T) error,
) error {
	withoutItems := func(ctx context.Context, adm client.Client) (result T, failed, err error) {
		result, err = call(ctx, adm)
		return result, nil, err
	}
	return queryPartialItems(cmd, conn, format, withoutItems, printText)
}

// queryPartialItems combines queryPartial and queryItems. A failed item takes precedence in the exit code.
func queryPartialItems[T any](cmd *cobra.Command, conn *connection, format outputFormat,
	call func(context.Context, client.Client) (result T, failed, err error), printText func(io.Writer, T) error,
) error {
	gather := func(ctx context.Context, adm client.Client) (result T, failed, err error) {
		incomplete, err := client.Gather(ctx, adm, func() (err error) {
			result, failed, err = call(ctx, adm)
			return err
		})
		return result, joinIncomplete(failed, incomplete), err
	}
	return queryItems(cmd, conn, format, gather, printText)
}

// joinIncomplete returns the error of a command that has printed its result. Either argument may be nil.
func joinIncomplete(failed error, incomplete *client.Incomplete) error {
	switch {
	case incomplete == nil || incomplete.Err() == nil:
		return failed
	case failed == nil:
		return &unknownError{incomplete}
	}
	return errors.Join(failed, incomplete)
}

// printResult prints result as JSON or with printText.
func printResult[T any](w io.Writer, format outputFormat, result T, printText func(io.Writer, T) error) error {
	if format.json() {
		return writeJSON(w, result)
	}
	return printText(w, result)
}
