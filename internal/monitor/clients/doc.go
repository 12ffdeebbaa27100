// Package clients knows who uses one broker, and who keeps failing to.
//
// A Table has the clients that are connected or have recently left, with their topics and rates. Lockouts has the users whose logins or
// requests keep being rejected, and turns them into faults of the health report.
//
// Both are in memory only, and have fixed bounds, because clients choose the names in them. Neither checks ACLs: their callers do.
package clients
