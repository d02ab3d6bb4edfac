package proto

import (
	"strconv"
	"strings"
)

// A replacement exchanges a table for a copy that has other partitions or another layout. These
// table settings hold its state. Only the meta servers change them.
const (
	// EnvReplacement is the prefix of the settings.
	EnvReplacement = "replacement."
	// EnvCopyOf marks a copy that is still being filled. Its value is the ID of the original.
	EnvCopyOf = EnvReplacement + "copy_of"
	// EnvBatched marks a copy that accepts no writes but those with LoadNow. It needs cluster
	// version 7.
	EnvBatched = EnvReplacement + "batched"
	// EnvBlock is a ClientBlock.
	EnvBlock = EnvReplacement + "block"
	// EnvCopiedUntil is the time at which the copy replaced the original, in Unix microseconds.
	EnvCopiedUntil = EnvReplacement + "copied_until"
	// EnvOriginal keeps the result of OriginalName for a table that was recalled under its derived
	// name. It needs cluster version 8.
	EnvOriginal = EnvReplacement + "original"
)

// ClientBlock makes a table refuse writes, or all requests, while a lease lasts. The zero value
// refuses nothing.
type ClientBlock struct {
	Lease int64 `thrift:"1"` // unique in the cluster
	Reads bool  `thrift:"2"`
}

const blockReads = "*all"

// String returns the value of EnvBlock.
func (b ClientBlock) String() string {
	if b.Reads {
		return strconv.FormatInt(b.Lease, 10) + blockReads
	}
	return strconv.FormatInt(b.Lease, 10)
}

// ClientBlockOf returns the block in the settings of a table.
func ClientBlockOf(envs map[string]string) ClientBlock {
	number, reads := strings.CutSuffix(envs[EnvBlock], blockReads)
	if number == "" {
		return ClientBlock{}
	}
	lease, err := strconv.ParseInt(number, 10, 64)
	if err != nil || lease <= 0 {
		return ClientBlock{}
	}
	return ClientBlock{lease, reads}
}

// ReplaceStep is a step of a replacement. The names are stored in the journal.
type ReplaceStep string

// The steps, in their usual order.
const (
	// ReplacePrepare checks the original before the copy is created, and drops an abandoned copy.
	ReplacePrepare ReplaceStep = "prepare"
	// ReplaceRenew shows that the copy is still in use, and renews the lease if there is one.
	ReplaceRenew ReplaceStep = "renew"
	// ReplaceBlock begins a lease during which the original refuses writes.
	ReplaceBlock ReplaceStep = "block"
	// ReplaceSeal makes both tables refuse all requests.
	ReplaceSeal ReplaceStep = "seal"
	// ReplaceExchange drops the original, and gives the copy its name and settings.
	ReplaceExchange ReplaceStep = "exchange"
	// ReplaceRelease ends the lease.
	ReplaceRelease ReplaceStep = "release"
	// ReplaceAbandon ends the lease and drops the copy.
	ReplaceAbandon ReplaceStep = "abandon"
)

// ReplaceRequest is a step with the IDs of the original and the copy, and the lease that it needs.
type ReplaceRequest struct {
	Step  ReplaceStep
	Table int32
	Copy  int32
	Lease int64
}

// CopyName returns the name of a table's copy.
func CopyName(table string) string { return table + "_merging" }

// ReplacedName returns the name under which a replaced table is dropped.
func ReplacedName(table string) string { return table + "_merged" }

// NameBefore undoes CopyName or ReplacedName. ok is false for any other name.
func NameBefore(derived string) (name string, ok bool) {
	name, ok = strings.CutSuffix(derived, CopyName(""))
	if ok {
		return name, true
	}
	return strings.CutSuffix(derived, ReplacedName(""))
}

// OriginalName returns the name from which a replacement has derived that of a table, or "". The
// settings must confirm it, because a user may give an ordinary table such a name.
func OriginalName(table string, envs map[string]string, dropped bool) string {
	name, ok := NameBefore(table)
	if !ok {
		return ""
	}
	for earlier := name; ok; earlier, ok = NameBefore(earlier) { // a recalled table may be replaced in turn
		if earlier == envs[EnvOriginal] {
			return earlier
		}
	}
	if envs[EnvCopyOf] != "" || dropped && ClientBlockOf(envs).Reads { // the exchange leaves its block
		return name
	}
	return ""
}
