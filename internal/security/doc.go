// Package security has no code. The packages below it decide who a client is, and what it may do and use.
//
//   - auth/sasl has the mechanisms of a login. broker/authentication.go runs one for each connection.
//   - auth/certs and auth/kerberos verify certificates and tickets.
//   - auth/acl decides whether a request is allowed, and audit records logins, denials and changes.
//   - quota throttles clients to their configured rates, and tenant keeps one principal from starving the others.
//   - hostcheck protects the HTTP ports that have no login.
//   - clientconfig logs Jocko in as a client, for the CLI and the mirror.
//   - renewal keeps the tokens, tickets and keys that Jocko gets from outside services.
package security
