package clients

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/health"
)

var (
	jobHost     = netip.MustParseAddr("192.0.2.7")
	failedLogin = Rejection{Kind: health.LoginFailing, User: "billing", ClientID: "job", Address: jobHost, Reason: "wrong password"}
)

// repeat calls reject the given number of times, with a pause between the calls.
func repeat(times int, pause time.Duration, reject func(i int)) {
	for i := range times {
		if i > 0 {
			time.Sleep(pause)
		}
		reject(i)
	}
}

func TestWhichRejectionsAreLockouts(t *testing.T) {
	denial := func(topic int) Rejection {
		return Rejection{Kind: health.AccessDenied, User: "billing", Address: jobHost, Reason: fmt.Sprint("WRITE on topic ", topic)}
	}
	for name, c := range map[string]struct {
		play func(*Lockouts)
		want string // a part of the first fault, or empty for none
	}{
		"a job that retries": {
			func(l *Lockouts) { repeat(41, time.Second, func(int) { l.NoteRejection(failedLogin) }) },
			`user "billing" at 192.0.2.7 (client ID "job") has failed to log in 41 times in 40 seconds, most recently 0 seconds ago: wrong password`,
		},
		"a cron job in a new pod each time": {
			func(l *Lockouts) {
				repeat(4, 10*time.Minute, func(i int) {
					r := failedLogin
					r.Address, r.ClientID = netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), fmt.Sprint("job-", i)
					l.NoteRejection(r)
				})
				time.Sleep(9 * time.Minute)
			},
			"at 10.0.0.3 and other addresses",
		},
		"a job that has stopped": {func(l *Lockouts) {
			repeat(100, time.Second, func(int) { l.NoteRejection(failedLogin) })
			time.Sleep(61 * time.Second)
		}, ""},
		"a job that has logged in": {func(l *Lockouts) {
			repeat(100, time.Second, func(int) { l.NoteRejection(failedLogin) })
			l.NoteLogin("billing", "job", jobHost)
		}, ""},
		"a job whose neighbor has the new password": {func(l *Lockouts) {
			repeat(100, time.Second, func(int) {
				l.NoteRejection(failedLogin)
				l.NoteLogin("billing", "neighbor", jobHost)
			})
		}, "100 times"},
		"a job whose neighbor also has its client ID": {func(l *Lockouts) {
			repeat(100, time.Second, func(int) {
				l.NoteRejection(failedLogin)
				l.NoteLogin("billing", "job", jobHost)
			})
		}, "100 times"},
		"a person who corrects each typo": {func(l *Lockouts) {
			repeat(5, time.Minute, func(int) {
				l.NoteRejection(failedLogin)
				l.NoteLogin("billing", "job", jobHost)
			})
		}, ""},
		"a password in place of the user": {func(l *Lockouts) {
			repeat(40, time.Second, func(int) {
				l.NoteRejection(Rejection{Kind: health.LoginFailing, User: "K7fq2LmZ0x", Address: jobHost, Reason: "unknown user"})
			})
		}, `a user whose name begins with "K7f" at 192.0.2.7 has`},
		"two typos, each sent many times": {func(l *Lockouts) {
			repeat(2, time.Minute, func(int) { repeat(30, 100*time.Millisecond, func(int) { l.NoteRejection(failedLogin) }) })
		}, ""},
		"a typo each hour": {func(l *Lockouts) { repeat(10, time.Hour, func(int) { l.NoteRejection(failedLogin) }) }, ""},
		"a job during a search for user names": {func(l *Lockouts) {
			repeat(50, time.Second, func(i int) {
				l.NoteRejection(failedLogin)
				for j := range 100 {
					l.NoteRejection(Rejection{Kind: health.LoginFailing, User: fmt.Sprint("guess-", i, "-", j)})
				}
			})
		}, `"billing"`},
		"a person who tries several topics": {func(l *Lockouts) { repeat(20, 10*time.Second, func(i int) { l.NoteRejection(denial(i)) }) }, ""},
		"a job that is denied many topics": {func(l *Lockouts) {
			repeat(5000, 10*time.Millisecond, func(i int) { l.NoteRejection(denial(i % 1000)) })
		}, "it lacks WRITE on topic 0"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := NewLockouts()
				c.play(l)
				faults := l.Faults(1)
				if c.want == "" && len(faults) > 0 || c.want != "" && (len(faults) == 0 || len(faults) > maxFaultsPerSuspect || !strings.Contains(faults[0].Detail, c.want)) {
					t.Errorf("got %+v, want %q", faults, c.want)
				}
				if l.episodes.Len() > maxSuspects {
					t.Errorf("%d suspects", l.episodes.Len())
				}
			})
		})
	}
}
