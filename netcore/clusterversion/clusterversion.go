// Package clusterversion lists the cluster versions, and the formats, journal commands and messages
// that each enables. Servers write and send nothing newer than the version in the meta state, so an
// upgrade can be rolled back until an operator raises it with finalize_upgrade.
//
// A new format or message gets a constant in gates.go. A Thrift or JSON field that older releases
// skip without harm needs none.
package clusterversion

import (
	"errors"
	"fmt"

	"pegasus/netcore/proto"
)

// The versions are not exported, so that each check names the gate of its own feature.
const (
	v1 proto.ClusterVersion = iota + 1
	v2
	v3
	v4
	v5
	v6
	v7
	v8

	// Latest is the newest version that this program supports.
	Latest = v8
	// Baseline is the version of a cluster, server or directory that names none. The releases up to
	// it had no gate, so their formats are always allowed.
	Baseline = v4
)

// Entry describes a cluster version.
type Entry struct {
	Release     string // the first that supports it
	LastCommand byte   // the highest number of a journal command
}

var table = [Latest + 1]Entry{
	v1: {"1.0.0", 17},
	v2: {"1.1.0", 26},
	v3: {"1.2.0", 35},
	v4: {"1.3.0", 36},
	v5: {"1.4.0", 37},
	v6: {"1.5.0", 38},
	v7: {"1.6.0", 39},
	v8: {"1.7.0", 42},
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
