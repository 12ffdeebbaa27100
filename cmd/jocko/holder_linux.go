package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// lockHolder finds the process that holds the lock on a file. /proc/locks has no PID for open file description
// locks, so it scans for a process that has the file open and locked. Only root can inspect other users' processes.
func lockHolder(path string) (process, bool) {
	file, err := os.Stat(path)
	if err != nil {
		return process{}, false
	}
	return eachDescriptor(func(proc, fd string) bool {
		open, err := os.Stat(filepath.Join(proc, "fd", fd))
		if err != nil || !os.SameFile(open, file) {
			return false
		}
		info, err := os.ReadFile(filepath.Join(proc, "fdinfo", fd))
		return err == nil && bytes.Contains(info, []byte("\nlock:"))
	})
}

// portHolder finds the process that listens on addr's port, on any interface.
func portHolder(addr net.Addr) (process, bool) {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return process{}, false
	}
	sockets := make(map[string]bool)
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		addListeningSockets(table, tcp.Port, sockets)
	}
	return eachDescriptor(func(proc, fd string) bool {
		target, err := os.Readlink(filepath.Join(proc, "fd", fd))
		return err == nil && sockets[target]
	})
}

// addListeningSockets adds the sockets in a /proc/net table that listen on port, keyed by their /proc/PID/fd link
// target.
func addListeningSockets(table string, port int, sockets map[string]bool) {
	const listen = "0A"
	f, err := os.Open(table)
	if err != nil {
		return
	}
	defer f.Close()
	suffix := fmt.Sprintf(":%04X", port)
	for lines := bufio.NewScanner(f); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) > 9 && fields[3] == listen && strings.HasSuffix(fields[1], suffix) {
			sockets["socket:["+fields[9]+"]"] = true
		}
	}
}

// eachDescriptor calls f with the /proc directory and each file descriptor of every process. It returns the first
// process for which f returns true.
func eachDescriptor(f func(proc, fd string) bool) (process, bool) {
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, proc := range processes {
		fds, err := os.ReadDir(filepath.Join(proc, "fd"))
		if err != nil {
			continue // The process has exited or belongs to another user.
		}
		for _, fd := range fds {
			if f(proc, fd.Name()) {
				return processAt(proc)
			}
		}
	}
	return process{}, false
}

// maxCommand limits the displayed command line, in bytes.
const maxCommand = 60

func processAt(proc string) (process, bool) {
	pid, err := strconv.Atoi(filepath.Base(proc))
	if err != nil {
		return process{}, false
	}
	line, _ := os.ReadFile(filepath.Join(proc, "cmdline"))
	words := strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
	words[0] = filepath.Base(words[0])
	command := strings.Join(words, " ")
	if len(command) > maxCommand {
		command = command[:maxCommand] + "..."
	}
	if command == "." { // An exited process or a kernel thread.
		command = ""
	}
	return process{pid, command}, true
}
