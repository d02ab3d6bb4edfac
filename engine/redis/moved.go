package redis

import "pegasus/engine/redis/keystore"

// The former names of declarations that are now in package keystore.
type (
	Tx       = keystore.Tx
	Stored   = keystore.Stored
	Flight   = keystore.Flight
	KeyIndex = keystore.KeyIndex
	Layout   = keystore.Layout
	Cursors  = keystore.Cursors
)

// Former constants.
const (
	KeyScan    = keystore.KeyScan
	CursorMark = keystore.CursorMark
	Slots      = keystore.Slots
	MaxReply   = keystore.MaxReply
	CursorBits = keystore.CursorBits
)

// Former functions.
var (
	HashKey       = keystore.HashKey
	KeyPrefix     = keystore.KeyPrefix
	RangePrefix   = keystore.RangePrefix
	LayoutNamed   = keystore.LayoutNamed
	Uncertain     = keystore.Uncertain
	FirstDue      = keystore.FirstDue
	KeyOf         = keystore.KeyOf
	Slot          = keystore.Slot
	SlotHash      = keystore.SlotHash
	CursorID      = keystore.CursorID
	RecordVersion = keystore.RecordVersion
)
