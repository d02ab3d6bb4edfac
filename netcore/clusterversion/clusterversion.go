// Package clusterversion lists the cluster versions, and the formats, journal commands and messages
// that each enables. Servers write and send nothing newer than the version in the meta state, so an
// upgrade can be rolled back until an operator raises it with finalize_upgrade.
//
// A Thrift or JSON field that older releases skip without harm needs no version.
package clusterversion

import (
	"errors"
	"fmt"

	"pegasus/netcore/proto"
)

// The versions. A change of a format or message adds a constant here and a row to the table.
const (
	Initial proto.ClusterVersion = iota + 1
	BackupsAndSplits
	AccessControlAndRedis
	ExtendedRedisKeys
	HistoryChecksums
	LinkProbes
	ExactExpiries

	// Latest is the newest version that this program supports.
	Latest = ExactExpiries
	// Baseline is the version of a cluster, server or directory that names none. The releases up to
	// it had no gate, so their formats are always allowed.
	Baseline = ExtendedRedisKeys
)

// Entry describes a cluster version.
type Entry struct {
	Release     string // the first that supports it
	LastCommand byte   // the highest number of a journal command
	Formats     string
	Messages    string
}

var table = [Latest + 1]Entry{
	Initial: {
		Release: "1.0.0", LastCommand: 17,
		Formats:  "stores, log records, replica directories, meta snapshots",
		Messages: "replication, leases, checkpoint transfer",
	},
	BackupsAndSplits: {
		Release: "1.1.0", LastCommand: 26,
		Formats:  "backups, log archives, tombstones",
		Messages: "split orders, duplication",
	},
	AccessControlAndRedis: {
		Release: "1.2.0", LastCommand: 35,
		Formats:  "users and grants, encrypted files, plain Redis keys",
		Messages: "logins, bulk load orders",
	},
	ExtendedRedisKeys: {
		Release: "1.3.0", LastCommand: 36,
		Formats:  "extended Redis keys, UUIDs, resumptions",
		Messages: "replica comparisons, duplication guards",
	},
	HistoryChecksums: {
		Release: "1.4.0", LastCommand: 37,
		Formats:  "history checksums in logs and stores, the cluster version in directories and meta snapshots",
		Messages: "history checksums in replication",
	},
	LinkProbes: {
		Release: "1.5.0", LastCommand: 38,
		Formats:  "staged Redis keys, Redis strings in chunks, gaps in Redis lists, log records that extend their segment, conflicts in the due index, revivals from damaged logs, libraries of Redis functions, receipts of writes",
		Messages: "link probes, standby learners, detours and cancellations of relayed requests, closing notices, blocks on clients, Redis databases outside of redis.tables, whole-table commands in Redis transactions, DUMP and RESTORE, exact copies of records, write IDs, mutations in pieces, client tracking, inquiries about Redis clients, the Redis commands that release 1.4.0 lacks",
	},
	ExactExpiries: {
		Release: "1.6.0", LastCommand: 38,
		Formats:  "end marks of logs, notes of flushes, salvage files and meta snapshots, persistent Redis strings, steps and positions of default TTL passes",
		Messages: "resumed key scans, invalidation barriers, CLIENT UNBLOCK, IPv6 addresses of replica servers",
	},
}

// Describe returns the entry of a version from Initial to Latest.
func Describe(v proto.ClusterVersion) Entry { return table[v] }

// OrBaseline interprets a version that may be missing.
func OrBaseline(v proto.ClusterVersion) proto.ClusterVersion { return max(v, Baseline) }

// OfCommand returns the version that enables a journal command. It panics if the table lacks it.
func OfCommand(number byte) proto.ClusterVersion {
	v := Initial
	for table[v].LastCommand < number {
		v++
	}
	return v
}

// Require returns the refusal of a feature that needs a newer version than the current one.
func Require(current, needed proto.ClusterVersion, feature string) error {
	if current >= needed {
		return nil
	}
	return fmt.Errorf("%s needs cluster version %d, and the cluster has version %d: "+
		"upgrade all its servers to release %s or later and run finalize_upgrade",
		feature, needed, current, table[needed].Release)
}

// Stamp marks stored data with the version that it needs. It includes the release, which a program
// that is too old could not look up. The zero value stands for Baseline.
type Stamp struct {
	Version proto.ClusterVersion `thrift:"1" json:"version"`
	Release string               `thrift:"2" json:"release"`
}

// StampOf returns the stamp of a version up to Latest.
func StampOf(v proto.ClusterVersion) Stamp {
	if v <= Baseline {
		return Stamp{}
	}
	return Stamp{v, table[v].Release}
}

// ErrProgramTooOld means that data needs a newer release.
var ErrProgramTooOld = errors.New("this program is too old")

// Check returns ErrProgramTooOld if this program cannot use the stamped data, which subject names.
func (s Stamp) Check(subject string) error {
	if s.Version <= Latest {
		return nil
	}
	return fmt.Errorf("%w: %s has cluster version %d and needs release %s or later",
		ErrProgramTooOld, subject, s.Version, proto.Printable(s.Release))
}
