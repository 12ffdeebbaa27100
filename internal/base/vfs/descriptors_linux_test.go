package vfs

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

func TestReserveDescriptorsGrowsTheTableAndKeepsNone(t *testing.T) {
	want := min(4096, MaxFiles())
	ReserveDescriptors(4096)
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	size, err := strconv.Atoi(string(regexp.MustCompile(`FDSize:\s*(\d+)`).FindSubmatch(status)[1]))
	if err != nil || size < want {
		t.Errorf("the table has room for %d descriptors (%v), want %d", size, err, want)
	}
	if _, err := os.Lstat("/proc/self/fd/" + strconv.Itoa(want-1)); !os.IsNotExist(err) {
		t.Errorf("the highest descriptor is still open: %v", err)
	}
}
