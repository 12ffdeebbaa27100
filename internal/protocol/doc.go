// Package protocol implements Kafka's wire protocol: messages, headers, error codes and their buffers.
//
// Message structs are generated from the text files in schema (see gen). API Foo has FooRequest and FooResponse,
// nested structs are prefixed with the message's name, and fields keep Kafka's names. The main types are Message,
// Decoder and Encoder. Start a response with its Default method or NewFooResponse, because Kafka's defaults often
// differ from Go's zero values.
//
// Two invariants hold. Decoding never trusts a length: each is checked against the remaining bytes, memory grows
// only with the elements actually decoded, and byte fields alias the input. Encoding never copies records: an
// Encoder interleaves its own bytes with ranges of other buffers and files.
package protocol

//go:generate go run ./gen
