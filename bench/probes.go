package main

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// probes measure the machine's current performance without a broker. The first three determine whether the machine
// was stable during a pair. The disk measurements vary too much for that.
type probes struct {
	Memcpy   float64 // GB/s, 64 MiB
	CRC      float64 // GB/s, CRC32C of 64 KiB
	Loopback float64 // GB/s, one stream, both ends in this process
	Append   float64 // GB/s, 64 KiB writes to the page cache
	Fsync    float64 // ms, median of fdatasync after 4 KiB
}

// probe measures the machine. It takes about a second.
func probe(dir string) (probes, error) {
	var p probes
	var err error
	p.Memcpy = probeMemcpy()
	p.CRC = probeCRC()
	if p.Loopback, err = probeLoopback(); err != nil {
		return p, err
	}
	p.Append, p.Fsync, err = probeDisk(dir)
	return p, err
}

// maxDifference returns the largest relative difference between the CPU and network probes of p and q.
func (p probes) maxDifference(q probes) float64 {
	d := 0.0
	for _, v := range [][2]float64{{p.Memcpy, q.Memcpy}, {p.CRC, q.CRC}, {p.Loopback, q.Loopback}} {
		d = max(d, math.Abs(v[0]-v[1])/max(v[0], v[1]))
	}
	return d
}

// rate calls f, which processes n bytes, for five periods of 30 ms and returns the best rate in GB/s.
func rate(n int, f func()) float64 {
	best := 0.0
	for range 5 {
		began, done := time.Now(), 0
		for time.Since(began) < 30*time.Millisecond {
			f()
			done += n
		}
		best = max(best, float64(done)/time.Since(began).Seconds()/gb)
	}
	return best
}

func probeMemcpy() float64 {
	a, b := make([]byte, 64*mib), make([]byte, 64*mib)
	for i := range b {
		b[i] = byte(i) // untouched pages would all map to the zero page
	}
	copy(a, b)
	return rate(len(a), func() { copy(a, b) })
}

func probeCRC() float64 {
	buf := make([]byte, 64<<10)
	var sum uint32
	defer func() { runtime.KeepAlive(sum) }()
	return rate(len(buf), func() { sum ^= crc32.Checksum(buf, castagnoli) })
}

func probeLoopback() (float64, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	const total = 512 * mib
	read := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			read <- err
			return
		}
		defer conn.Close()
		buf := make([]byte, mib)
		for left := total; left > 0; {
			n, err := conn.Read(buf)
			if left -= n; err != nil && left > 0 {
				read <- err
				return
			}
		}
		read <- nil
	}()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	began := time.Now()
	buf := make([]byte, mib)
	for range total / mib {
		if _, err := conn.Write(buf); err != nil {
			return 0, err
		}
	}
	if err := <-read; err != nil {
		return 0, err
	}
	return total / time.Since(began).Seconds() / gb, nil
}

func probeDisk(dir string) (appendRate, fsyncMs float64, err error) {
	f, err := os.Create(filepath.Join(dir, "probe"))
	if err != nil {
		return 0, 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	buf := make([]byte, 64<<10)
	const total = 256 * mib
	began := time.Now()
	for range total / len(buf) {
		if _, err := f.Write(buf); err != nil {
			return 0, 0, err
		}
	}
	appendRate = total / time.Since(began).Seconds() / gb
	if err := f.Truncate(0); err != nil { // before the pages are written back
		return 0, 0, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, 0, err
	}
	var took []float64
	for range 31 {
		if _, err := f.Write(buf[:4096]); err != nil {
			return 0, 0, err
		}
		began := time.Now()
		if err := datasync(f); err != nil {
			return 0, 0, err
		}
		took = append(took, time.Since(began).Seconds()*1e3)
	}
	return appendRate, median(took), nil
}

// probeDiskLimit measures n parallel writers that each write size bytes to a file and then sync it. Like the values of
// a replicated produce, "MB/s" is that of one copy and "CPU s/GB" is the cost of all copies.
func probeDiskLimit(dir string, n int, size int64) (values, error) {
	files, errs := make([]*os.File, n), make([]error, n)
	defer syscall.Sync() // completes the removal
	for i := range files {
		f, err := os.Create(filepath.Join(dir, "probe-"+itoa(i)))
		if err != nil {
			return nil, err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		files[i] = f
	}
	buf := randomBody(mib, 1)
	blocks := max(1, size/mib)
	began, cpu := time.Now(), selfCPU()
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
	written := float64(blocks * mib)
	return values{
		"MB/s": written / mb / time.Since(began).Seconds(), "CPU s/GB": (selfCPU() - cpu).Seconds() / (written / gb),
	}, errors.Join(errs...)
}

func (p probes) String() string {
	return fmt.Sprintf("memcpy %s GB/s, CRC32C %s GB/s, loopback %s GB/s, append %s GB/s, fdatasync %s ms",
		formatNumber(p.Memcpy), formatNumber(p.CRC), formatNumber(p.Loopback), formatNumber(p.Append), formatNumber(p.Fsync))
}

func itoa(n int) string { return strconv.Itoa(n) }
