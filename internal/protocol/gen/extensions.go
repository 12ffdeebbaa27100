package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol/schema"
)

// extensionsPage is the path of the reference page, relative to package protocol.
const extensionsPage = "../../docs/reference/protocol-extensions.md"

// A page is the reference page under construction.
type page struct {
	bytes.Buffer
	errs []error
}

// renderExtensions returns the page that lists everything in the schemas that Kafka does not have. It fails if one of
// these has no description.
func renderExtensions(messages, headers []*schema.Message) ([]byte, error) {
	messages = slices.Clone(messages)
	slices.SortStableFunc(messages, func(a, b *schema.Message) int { return cmp.Compare(a.Key, b.Key) })
	var fields []fieldPath
	for _, m := range messages {
		fields = appendFields(fields, m, "", m.Fields)
	}

	p := new(page)
	p.WriteString(`# Protocol extensions

This page lists everything that Jocko adds to the Kafka protocol. Kafka clients need none of it. The extensions serve
Jocko's own nodes and tools, and are not a stable interface for other programs.

The page is generated from the schemas in ` + "`internal/protocol/schema`" + `, which have the full definitions. See
[Adding a protocol extension](../internals/request-handling.md#adding-a-protocol-extension).
`)
	p.writeOperations(messages)
	p.writeTaggedFields(fields)
	p.writeJSONFields(fields)
	p.writePrivateAPIs(messages)
	p.writeCodes(fields)
	p.writeHeaders(headers)
	p.writeRecords(messages)
	return p.Bytes(), errors.Join(p.errs...)
}

// A fieldPath is a field with its position in a message.
type fieldPath struct {
	schema.Field
	message *schema.Message
	path    string // such as Topics.Partitions.LastEpoch
}

// appendFields appends fields and, recursively, the fields of their structs.
func appendFields(out []fieldPath, m *schema.Message, prefix string, fields []schema.Field) []fieldPath {
	for _, f := range fields {
		out = append(out, fieldPath{f, m, prefix + f.Name})
		if f.Struct {
			out = appendFields(out, m, prefix+f.Name+".", m.Struct(f.Type).Fields)
		}
	}
	return out
}

func (p *page) writeTaggedFields(fields []fieldPath) {
	p.beginSection("Tagged fields", fmt.Sprintf("Jocko adds these fields to Kafka's messages, with tags from %d. "+
		"An implementation that does not know a tag\nskips it (KIP-482).", schema.FirstExtensionTag),
		"Message", "Field", "Tag", "Type", "Versions", "Description")
	for _, f := range fields {
		if f.IsExtension() {
			p.writeRow(linkSchema(f.message.Name, f.message), quote(f.path), f.Tag, formatType(f.Field), f.Tagged,
				p.describe(f.message.Name+"."+f.path, f.Doc))
		}
	}
}

func (p *page) writeJSONFields(fields []fieldPath) {
	p.beginSection("JSON in fields", "These tagged fields hold a JSON object, which a Go type defines.",
		"Message", "Field", "Go type")
	for _, f := range fields {
		if f.JSON != "" {
			p.writeRow(f.message.Name, quote(f.path), quote(f.JSON))
		}
	}
}

func (p *page) writeOperations(messages []*schema.Message) {
	p.beginSection("Admin operations", "Jocko's tools send each of these in the envelope `Admin`. "+
		"The [API reference](apis.md#admin-operations) has their permissions.", "Key", "Operation", "Versions", "Description")
	for _, m := range messages {
		if m.Kind == schema.Request && m.Key >= schema.FirstOperationKey {
			p.writeRow(m.Key, linkSchema(apiName(m), m), m.Versions, p.describe(m.Name, m.Doc))
		}
	}
}

func (p *page) writePrivateAPIs(messages []*schema.Message) {
	p.beginSection("Private APIs", "Apart from `Admin`, these APIs are served only over [inter-node RPC](../internals/rpc.md), "+
		"never on a client listener.", "Key", "API", "Versions", "Description")
	for _, m := range messages {
		if m.Kind == schema.Request && m.IsExtension() && m.Key < schema.FirstOperationKey {
			p.writeRow(m.Key, linkSchema(apiName(m), m), m.Versions, p.describe(m.Name, m.Doc))
		}
	}
}

func (p *page) writeCodes(fields []fieldPath) {
	p.beginSection("Codes", "These fields have named values.",
		"Message", "Field", "Code", "Name", "Description")
	for _, f := range fields {
		for _, c := range f.Codes {
			p.writeRow(f.message.Name, quote(f.path), c.Value, quote(c.Name), p.describe(c.Name, c.Doc))
		}
	}
}

func (p *page) writeHeaders(headers []*schema.Message) {
	p.beginSection("RPC headers", "Inter-node RPC uses Kafka's request header v2 (`CallHeader`) and response header v1 "+
		"(`CallResponseHeader`) for every\nAPI, with these tagged fields.",
		"Header", "Field", "Tag", "Type", "Description")
	for _, m := range headers {
		for _, f := range m.Fields {
			p.writeRow(linkSchema(m.Name, m), quote(f.Name), f.Tag, formatType(f), p.describe(m.Name+"."+f.Name, f.Doc))
		}
	}
}

func (p *page) writeRecords(messages []*schema.Message) {
	p.beginSection("Metadata records", fmt.Sprintf("Records of the [metadata log](../internals/format/raft.md) with "+
		"types from %d have no equivalent in KRaft.", schema.FirstExtensionRecord),
		"Type", "Record", "Versions", "Description")
	for _, m := range messages {
		if m.Kind == schema.Metadata && m.IsExtension() {
			p.writeRow(m.Key, linkSchema(m.Name, m), m.Versions, p.describe(m.Name, m.Doc))
		}
	}
}

// beginSection writes a heading, an introduction and the header of a table.
func (p *page) beginSection(title, introduction string, columns ...string) {
	fmt.Fprintf(p, "\n## %s\n\n%s\n\n", title, introduction)
	fmt.Fprintf(p, "| %s |\n%s|\n", strings.Join(columns, " | "), strings.Repeat("|---", len(columns)))
}

func (p *page) writeRow(cells ...any) {
	for _, cell := range cells {
		fmt.Fprintf(p, "| %v ", cell)
	}
	p.WriteString("|\n")
}

// describe returns the comment of the named extension as one line, and records an error if there is none.
func (p *page) describe(name string, doc []string) string {
	if len(doc) == 0 {
		p.errs = append(p.errs, fmt.Errorf("extension %s needs a comment in its schema", name))
	}
	return strings.Join(doc, " ")
}

func linkSchema(text string, m *schema.Message) string {
	return fmt.Sprintf("[%s](../../internal/protocol/schema/%s.txt)", text, m.File)
}

func formatType(f schema.Field) string {
	if f.Array {
		return quote("[]" + f.Type)
	}
	return quote(f.Type)
}

func quote(code string) string { return "`" + code + "`" }
