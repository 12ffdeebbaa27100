// Package records produces and consumes records for the command line and the console, and converts them to and from
// text. It works with any Kafka cluster, through a connection that package client has opened.
package records
