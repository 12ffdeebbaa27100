//go:build !unix

package chaos

import "os"

// Without these signals no process is paused.
func pauseProcess(*os.Process) error  { return nil }
func resumeProcess(*os.Process) error { return nil }
