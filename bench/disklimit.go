package main

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// probeDiskLimit measures n parallel writers that each write size bytes to a file and then sync it. It returns the MB/s of
// one writer, which is comparable to those of a replicated produce.
func probeDiskLimit(dir string, n int, size int64) (float64, error) {
	files, errs := make([]*os.File, n), make([]error, n)
	defer syscall.Sync() // completes the removal
	for i := range files {
		f, err := os.Create(filepath.Join(dir, "probe-"+itoa(i)))
		if err != nil {
			return 0, err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		files[i] = f
	}
	buf := randomBody(mib, 1)
	blocks := max(1, size/mib)
	began := time.Now()
	var wg sync.WaitGroup
	for i, f := range files {
		wg.Go(func() {
			for range blocks {
				if _, errs[i] = f.Write(buf); errs[i] != nil {
					return
				}
			}
			errs[i] = datasync(f)
		})
	}
	wg.Wait()
	return float64(blocks*mib) / mb / time.Since(began).Seconds(), errors.Join(errs...)
}

func itoa(n int) string { return strconv.Itoa(n) }
