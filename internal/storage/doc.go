// Package storage has no code. The packages below it keep records on a broker's own disks. They know nothing about users.
//
//   - commitlog has the segments of each log: appending, flushing, recovery, compaction, and finding a corrupt segment. Package
//     partition/repair then fetches the intact records.
//   - retention plans which records to delete early when a disk fills up, and diskmonitor measures the disks and executes those plans.
package storage
