package console

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// maxTransactions bounds the transactional IDs that one call describes.
const maxTransactions = 1000

type transactionList struct {
	Transactions []client.Transaction `json:"transactions"` // at most maxTransactions
	Total        int                  `json:"total"`        // of all matching transactional IDs
}

// listTransactions describes the transactional IDs that contain the parameter search, unfinished transactions first.
func listTransactions(ctx context.Context, c *call) (*transactionList, error) {
	var incomplete client.Incomplete
	listed, err := client.ListTransactions(ctx, c.adm, client.TransactionFilter{LongerThan: -1})
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	search := strings.ToLower(c.param("search"))
	var open, finished []string
	for _, t := range listed {
		switch {
		case !strings.Contains(strings.ToLower(t.TransactionalID), search):
		case t.State == "Ongoing" || strings.HasPrefix(t.State, "Prepare"):
			open = append(open, t.TransactionalID)
		default:
			finished = append(finished, t.TransactionalID)
		}
	}
	ids := append(open, finished...)
	found, failed, err := client.DescribeTransactions(ctx, c.adm, ids[:min(len(ids), maxTransactions)])
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	if len(found) == 0 && failed != nil { // otherwise an ID may only have expired since it was listed
		return nil, failed
	}
	return &transactionList{Transactions: found, Total: len(ids)}, incomplete.Err()
}

// transactionStart identifies one transaction of a transactional ID.
type transactionStart struct {
	ID      string `json:"id"`
	Started int64  `json:"started,string"` // Unix milliseconds
}

// terminateTransaction aborts a transaction, unless it is no longer the one that the user saw. The check is not atomic:
// a transaction that starts right after it is aborted instead.
func terminateTransaction(ctx context.Context, c *call, in transactionStart) (*changeResult, error) {
	found, failed, err := client.DescribeTransactions(ctx, c.adm, []string{in.ID})
	if err = cmp.Or(err, failed); err != nil {
		return nil, err
	}
	if found[0].State != "Ongoing" || found[0].Started != in.Started {
		return nil, statusErrorf(http.StatusConflict, "the transaction has already ended")
	}
	t := client.Terminated{TransactionalID: in.ID}
	return &changeResult{}, t.Terminate(ctx, c.adm)
}
