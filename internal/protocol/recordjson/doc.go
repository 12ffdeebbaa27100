// Package recordjson prints the records of Kafka's internal topics as JSON, in the format of Kafka's dump tool.
//
// A Decoder handles the record types of one topic. It is driven entirely by the schema files of internal/protocol,
// so fields have Kafka's names, and fields absent from a record's version are omitted.
package recordjson
