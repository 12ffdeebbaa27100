package rpc

import "context"

type tenantKey struct{}

// WithTenant returns a context whose calls are made on behalf of a tenant, given as Type:name, or "" for none.
func WithTenant(ctx context.Context, principal string) context.Context {
	if principal == "" {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, principal)
}

// TenantOf returns the principal that the caller passed to WithTenant, or "". ctx is that of a Handler.
func TenantOf(ctx context.Context) string {
	principal, _ := ctx.Value(tenantKey{}).(string)
	return principal
}
