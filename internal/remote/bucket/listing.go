package bucket

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
)

// isInOrder reports whether a listing may have key after previous. Amazon S3 sorts whole keys. Servers that walk a file system sort
// each directory instead, which gives another order only for keys such as a/b and a.old/b, and is sufficient for Store.List.
func isInOrder(previous, key string) bool {
	return previous <= key || slices.Compare(strings.Split(previous, "/"), strings.Split(key, "/")) < 0
}

// newListingError returns the error for a server whose listings Jocko cannot rely on.
func newListingError(problem string) error {
	return settingsErrorf("%s. The backup depends on complete listings in key order, so upgrade the server or use another one", problem)
}

// CheckListing writes a few objects to dir, lists them and deletes them. It returns a SettingsError if the listing is out of order or
// incomplete. All other errors come from the store. The objects remain if the store rejects their deletion.
//
// Store.List checks the order of every listing, but the first objects of a backup are written in key order. Without CheckListing,
// a server that lists by modification time would therefore fail only later, perhaps during a restore.
func CheckListing(ctx context.Context, store Store, dir string) error {
	keyOf := func(number int) string { return fmt.Sprintf("%slisting-check-%d", dir, number) }
	var written []string
	defer func() {
		for _, key := range written {
			_ = store.Delete(ctx, key) // A backup works without the permission to delete, until its first checkpoint expires.
		}
	}()
	for _, number := range []int{5, 1, 9, 3, 7} {
		if err := store.Put(ctx, keyOf(number), 1, func() io.Reader { return strings.NewReader("x") }); err != nil {
			return err
		}
		written = append(written, keyOf(number))
	}

	// Like the listings of a backup, the second one begins after a key that does not exist.
	for _, after := range []string{"", keyOf(4)} {
		var listed []string
		for e, err := range store.List(ctx, dir, after) {
			if err != nil {
				return err
			}
			listed = append(listed, e.Key)
		}
		for _, key := range written {
			if key > after && !slices.Contains(listed, key) {
				return newListingError(fmt.Sprintf("the server's listing lacks the object %s, which has just been written", key))
			}
		}
	}
	return nil
}
