// Package sasl implements the server side of the SASL mechanisms, and parses Kafka's JAAS configs.
package sasl
