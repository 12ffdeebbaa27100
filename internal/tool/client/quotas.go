package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/security/quota"
)

// Quotas is one entity of `quota list --format json`.
type Quotas struct {
	Entity map[string]*string `json:"entity"` // names by entity type; null is the default
	Quotas map[string]float64 `json:"quotas"`
}

// DescribeClientQuotas returns the quotas that match all filters. It replaces kadm's method, which may wait for a broker
// that is down. It fails if no broker responds, or the broker rejects the request.
func (c Client) DescribeClientQuotas(ctx context.Context, strict bool, filters []kadm.DescribeClientQuotaComponent,
) (described kadm.DescribedClientQuotas, err error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = strict
	for _, f := range filters {
		req.Components = append(req.Components,
			kmsg.DescribeClientQuotasRequestComponent{EntityType: f.Type, MatchType: f.MatchType, Match: f.MatchName})
	}
	resp, err := req.RequestWith(ctx, c.AnyBroker())
	if err != nil {
		return nil, err
	}
	for _, entry := range resp.Entries {
		var q kadm.DescribedClientQuota
		for _, e := range entry.Entity {
			q.Entity = append(q.Entity, kadm.ClientQuotaEntityComponent{Type: e.Type, Name: e.Name})
		}
		for _, v := range entry.Values {
			q.Values = append(q.Values, kadm.ClientQuotaValue{Key: v.Key, Value: v.Value})
		}
		described = append(described, q)
	}
	return described, CodeError(resp.ErrorCode, resp.ErrorMessage)
}

// SummarizeQuotas converts a DescribeClientQuotas result. The result is not nil.
func SummarizeQuotas(described kadm.DescribedClientQuotas) []Quotas {
	list := []Quotas{}
	for _, d := range described {
		s := Quotas{QuotaEntityNames(d.Entity), make(map[string]float64)}
		for _, v := range d.Values {
			s.Quotas[v.Key] = v.Value
		}
		list = append(list, s)
	}
	return list
}

// QuotaEntityNames returns an entity's names by entity type. A nil name is the default.
func QuotaEntityNames(entity kadm.ClientQuotaEntity) map[string]*string {
	names := make(map[string]*string, len(entity))
	for _, c := range entity {
		names[c.Type] = c.Name
	}
	return names
}

// ParseQuota parses key=value. A byte rate may have a unit. It fails if arg has another form or the value is not a
// number.
func ParseQuota(arg string) (op kadm.AlterClientQuotaOp, err error) {
	key, value, ok := strings.Cut(arg, "=")
	op.Key = key
	switch {
	case !ok:
		err = fmt.Errorf("%q is not of the form key=value", arg)
	case strings.HasSuffix(key, "_byte_rate"):
		var bytes int64
		bytes, err = ParseBytes(value)
		op.Value = float64(bytes)
	default:
		op.Value, err = strconv.ParseFloat(value, 64)
	}
	return op, err
}

// CheckQuotaChange rejects an unknown key, and a user name with a principal type, which brokers accept but never match.
// If the entry sets a quota, its names must also pass CheckNewName. The error names the offending key or user.
func CheckQuotaChange(entry kadm.AlterClientQuotaEntry) error {
	setsQuota := slices.ContainsFunc(entry.Ops, func(op kadm.AlterClientQuotaOp) bool { return !op.Remove })
	for _, c := range entry.Entity {
		if c.Name == nil {
			continue
		}
		if c.Type == quota.UserType && strings.HasPrefix(*c.Name, "User:") {
			return fmt.Errorf("user %s: give the name without the principal type", *c.Name)
		}
		if err := CheckNewName(c.Type, *c.Name); err != nil && setsQuota {
			return err
		}
	}
	for _, op := range entry.Ops {
		if !slices.Contains(quota.Keys[:], op.Key) {
			return fmt.Errorf("unknown quota %q: want one of %s", op.Key, strings.Join(quota.Keys[:], ", "))
		}
	}
	return nil
}

// AlterQuotas changes the quotas of one entity. It fails if the request does, or with the broker's error for the
// entity.
func AlterQuotas(ctx context.Context, adm Client, entry kadm.AlterClientQuotaEntry) error {
	return quotaChangeError(adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry}))
}

// ValidateQuotas is like AlterQuotas, but the broker only validates the change.
func ValidateQuotas(ctx context.Context, adm Client, entry kadm.AlterClientQuotaEntry) error {
	return quotaChangeError(adm.ValidateAlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{entry}))
}

// quotaChangeError returns the error of the request, or else that of the first entity that has one.
func quotaChangeError(altered kadm.AlteredClientQuotas, err error) error {
	for _, a := range altered {
		err = cmp.Or(err, WithMessage(a.Err, a.ErrMessage))
	}
	return err
}
