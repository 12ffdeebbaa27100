package control

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/testing/fault"
)

type faultRule struct {
	API          string `json:"api"`
	Topic        string `json:"topic"`
	Partition    *int32 `json:"partition"`
	ClientID     string `json:"client_id"`
	Count        *int   `json:"count"`
	Error        string `json:"error"`
	DelayMs      int32  `json:"delay_ms"`
	DropResponse bool   `json:"drop_response"`
}

type faultStatus struct {
	ID   int `json:"id"`
	Hits int `json:"hits"`
}

func (a *API) addFault(_ *http.Request, body faultRule) (any, error) {
	spec := fault.Spec{
		API: body.API, Topic: body.Topic, Partition: body.Partition, ClientID: body.ClientID, Count: *cmp.Or(body.Count, new(1)),
		Error: body.Error, Delay: time.Duration(body.DelayMs) * time.Millisecond, DropResponse: body.DropResponse,
	}
	if spec.Count == 0 {
		return nil, errors.New("invalid fault rule: count 0: want at least 1, or -1 for no limit")
	}
	rule, err := a.opt.Faults.Add(spec, fault.AnyBroker)
	if err != nil {
		return nil, err
	}
	a.opt.Logger.Info("fault rule added", "rule", rule.ID, "api", spec.API, "topic", spec.Topic, "count", spec.Count,
		"error", spec.Error, "delay", spec.Delay, "drop_response", spec.DropResponse)
	return faultStatus{ID: rule.ID}, nil
}

// withFault calls f for the rule in a request's path, and returns the rule's status afterwards.
func (a *API) withFault(r *http.Request, f func(*fault.Rule) error) (any, error) {
	id, _ := strconv.Atoi(r.PathValue("id")) // no rule has the ID 0
	rule := a.opt.Faults.Lookup(id)
	if rule == nil {
		return nil, fmt.Errorf("there is no fault rule %s", r.PathValue("id"))
	}
	err := f(rule)
	return faultStatus{rule.ID, rule.Hits()}, err
}

func (a *API) describeFault(r *http.Request) (any, error) {
	return a.withFault(r, func(*fault.Rule) error { return nil })
}

func (a *API) removeFault(r *http.Request) (any, error) {
	return a.withFault(r, func(rule *fault.Rule) error {
		rule.Remove()
		return nil
	})
}

type hitsWait struct {
	wait
	Hits *int `json:"hits"`
}

func (a *API) awaitHits(r *http.Request, body hitsWait) (any, error) {
	return a.withFault(r, func(rule *fault.Rule) error {
		all := max(rule.Spec.Count, 1)
		return rule.AwaitHits(r.Context(), *cmp.Or(body.Hits, &all))
	})
}
