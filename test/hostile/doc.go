// Package hostile generates and sends the requests of a valid user who wants to harm a broker's other tenants.
//
// The attacks are derived from the broker's ApiVersions response, which comes from the API table, and from the protocol
// schemas. A new API, version or field is therefore attacked without a change here. The package uses only the wire
// protocol, so it also runs against a separate process and against Apache Kafka:
//
//	target := hostile.Target{Dial: dial, Prefix: "mallory-"}
//	apis, err := target.Prepare()
//	...
//	totals := target.Sustain(ctx, apis, 20_000, time.Second)
//
// To measure single attacks, use Target.Attacks and Target.Open instead. FloodPort attacks any port without
// credentials, and a Bystander is another tenant's ordinary traffic. The package's tests compare the broker's
// allocations, heap and CPU time with the bytes that an attack has sent.
package hostile
