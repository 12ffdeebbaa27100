package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// settleTime is how long the operator waits for an effect, and for the deployment to recover from an event.
const settleTime = 90 * time.Second

// A condition returns an error unless it holds on a site.
type condition func(*site) error

// runEvent ends the test unless the event finishes and leaves the deployment intact.
func (d *deployment) runEvent(name string, run func(*deployment)) {
	note(d.t, "== %s", name)
	began := time.Now()
	run(d)
	note(d.t, "checking")
	d.check()
	if d.t.Failed() {
		d.t.Fatalf("failed after the event %s", name)
	}
	note(d.t, "== %s: ok after %v; the slowest write took %v", name, time.Since(began).Round(time.Second), d.traffic.takeSlowestWrite())
}

// check verifies what must hold after every event. The audit of the standby shows that it catches up.
func (d *deployment) check() {
	defer d.checkConditions() // also if the traffic stands still, which a restored password would explain
	d.traffic.evolveSchema()
	d.traffic.awaitProgress()
	var checks sync.WaitGroup
	for _, s := range d.runningSites() {
		checks.Go(func() { d.traffic.audit(s) })
		checks.Go(func() { s.report(s.retry(passesDoctor)) })
	}
	checks.Wait()
}

func (d *deployment) checkConditions() {
	var checks sync.WaitGroup
	for _, s := range d.runningSites() {
		for _, holds := range d.conditions {
			checks.Go(func() { s.report(holds(s)) })
		}
	}
	checks.Wait()
}

func (d *deployment) runningSites() []*site {
	return slices.DeleteFunc(slices.Clone(d.sites), func(s *site) bool { return !s.isUp })
}

// fromNowOn waits until a condition holds on both sites. After each later event, it must hold at the first attempt.
func (d *deployment) fromNowOn(holds condition) {
	d.t.Helper()
	for _, s := range d.sites {
		s.await(holds)
	}
	d.conditions = append(d.conditions, holds)
}

func (s *site) report(err error) {
	if err != nil {
		s.t.Errorf("%s: %v", s.name, err)
	}
}

// retry returns the last error if a condition does not hold within settleTime.
func (s *site) retry(holds condition) error {
	return retryEverySecond(settleTime, func(context.Context) error { return holds(s) })
}

// await is like retry, but ends the test.
func (s *site) await(holds condition) {
	s.t.Helper()
	if err := s.retry(holds); err != nil {
		report, _ := s.try("cluster", "health")
		s.t.Fatalf("%s: %v\n%s", s.name, err, report)
	}
}

func (s *site) awaitFinding(id string) {
	s.t.Helper()
	s.await(prints("doctor --json", `"`+id+`"`))
}

// awaitReportedTopics waits until the mirror's status has problems for exactly these topics, in alphabetical order.
func (s *site) awaitReportedTopics(mirror string, want ...string) {
	s.t.Helper()
	s.await(func(*site) error {
		out, failure := s.try("mirror", "status", mirror, "--json")
		var mirrors []client.Mirror
		if err := json.Unmarshal([]byte(out), &mirrors); err != nil {
			return errors.Join(failure, err)
		}
		var got []string
		for _, topic := range mirrors[0].Topics {
			if len(topic.Problems) > 0 {
				got = append(got, topic.Name)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			return fmt.Errorf("the mirror reports %v, want %v:\n%s", got, want, out)
		}
		return nil
	})
}

// removeQuarantined removes the quarantined records of deleted topics. After a crash of all brokers, two of three elect the
// leaders (decision 0022), and one that returns later quarantines the records that only it has.
func (s *site) removeQuarantined(topics []string) {
	s.t.Helper()
	var dirs []client.QuarantinedDir
	s.runJSON(&dirs, "quarantine", "list")
	for _, q := range dirs {
		if slices.Contains(topics, q.Topic) {
			s.jocko("quarantine remove %s --broker %d --force --yes", q.Name, q.Broker)
		}
	}
}

// revokedClient is the client ID with which the checks try revoked passwords and permissions. They do so after every event, so the
// brokers rightly report that client as locked out.
const revokedClient = "revoked-client"

// passesDoctor leaves the doctor's check of the clients to isHealthy, which sees the same faults.
func passesDoctor(s *site) error {
	_, err := s.try("doctor", "--skip", "clients")
	return errors.Join(err, isHealthy(s))
}

// isHealthy holds if the site has no faults other than the lockouts of revokedClient.
func isHealthy(s *site) error {
	out, failure := s.try("cluster", "health", "--json")
	var report client.Health
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Causes) == 0 {
		return errors.Join(failure, err)
	}
	for _, cause := range report.Causes {
		isLockout := cause.Kind == health.LoginFailing || cause.Kind == health.AccessDenied
		hasOtherClient := slices.ContainsFunc(cause.Subjects, func(subject health.Subject) bool {
			return !strings.Contains(subject.Detail, revokedClient)
		})
		isNotice := cause.Status == health.Healthy
		if !isNotice && (!isLockout || hasOtherClient) {
			return failure
		}
	}
	return nil
}

// awaitHealth is like `jocko cluster health --wait`, but accepts the lockouts of revokedClient.
func (s *site) awaitHealth(limit time.Duration) {
	s.t.Helper()
	Must(s.t, retryEverySecond(limit, func(context.Context) error { return isHealthy(s) }))
}

// prints holds if the standard output of a command contains text, whatever its exit code.
func prints(command, text string) condition {
	return func(s *site) error {
		out, err := s.try(strings.Fields(command)...)
		if !strings.Contains(out, text) {
			return errors.Join(fmt.Errorf("jocko %s does not print %q:\n%s", command, text, out), err)
		}
		return nil
	}
}

// cannotLogIn holds if every broker and its registry reject the password.
func cannotLogIn(user, password string) condition {
	return onEveryBroker(func(n *member) error {
		cl := n.site.connect(user, password, kgo.SeedBrokers(n.process.Addr), kgo.ClientID(revokedClient))
		defer cl.Close()
		err := cl.Ping(n.site.t.Context())
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			return fmt.Errorf("the revoked password of %s is not rejected: %v", user, err)
		}
		_, err = n.site.connectRegistry(user, password, revokedClient, n.id).Subjects(n.site.t.Context())
		response, isResponse := errors.AsType[*sr.ResponseError](err)
		if !isResponse || response.StatusCode != http.StatusUnauthorized {
			return fmt.Errorf("the registry does not reject the revoked password of %s: %v", user, err)
		}
		return nil
	})
}

// cannotRead holds if every broker denies the user DESCRIBE on the topic, which READ would imply.
func cannotRead(user, topic string) condition {
	return onEveryBroker(func(n *member) error {
		cl := n.site.connect(user, n.site.password(user), kgo.SeedBrokers(n.process.Addr), kgo.ClientID(revokedClient))
		defer cl.Close()
		_, err := kadm.NewClient(cl).Metadata(n.site.t.Context(), topic)
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("%s is not denied access to %s: %v", user, topic, err)
		}
		return nil
	})
}

func onEveryBroker(check func(*member) error) condition {
	return func(s *site) error {
		for _, n := range s.brokers() {
			if err := check(n); err != nil {
				return fmt.Errorf("broker %d: %w", n.id, err)
			}
		}
		return nil
	}
}
