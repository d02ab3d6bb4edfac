package keystore

// A tool in another process reaches a partition's keys through its primary, with Redis commands and
// the following ones. Package redis evaluates them.

// KeyScan is the internal command for Tx.ScanKeys:
//
//	keyscan FROM COUNT PATTERN TYPE
//
// FROM is empty at first, then the cursor that the last reply began with; an empty cursor ends the
// scan. The keys follow the cursor. An empty pattern or type matches any key.
const KeyScan = "keyscan"

// AtRandom as FROM makes KeyScan reply with an empty cursor and the key of Tx.RandomKey, if any.
// It precedes all raw keys, so earlier releases reply with their first keys.
const AtRandom = "\x00"

// KeyCount and KeyEstimate are the internal commands for Tx.CountKeys and Tx.EstimateKeys. They
// need clusterversion.KeyCounts.
//
//	keycount FROM
//	keyestimate PARTITIONS
//
// FROM is as in KeyScan. Both reply with a cursor and a number. The cursor of an estimate is not
// empty if the request should be repeated.
const (
	KeyCount    = "keycount"
	KeyEstimate = "keyestimate"
)

// KeyWrite is the internal command for Tx.Write. It needs clusterversion.StagedKeys.
//
//	keywrite KEY PIECE
//
// PIECE is the result of Piece.AppendTo. The reply is 1, 0 for ErrExists, or "ERR " and another
// KeyError. A piece with an ID may be repeated.
const KeyWrite = "keywrite"

// KeyCheck is the internal command that runs Tx.Check on the keys of a partition:
//
//	keycheck FROM COUNT
//
// FROM is as in KeyScan. The reply has the cursor, the number of keys examined, and then the name
// and the problems of each malformed key.
const KeyCheck = "keycheck"

// KeyRepair is the internal command for Tx.Repair, which replies with the RepairOutcome:
//
//	keyrepair KEY
const KeyRepair = "keyrepair"

// StreamRestore is the internal command for Stream.Restore. The X commands
// cannot be repeated safely, and cannot create a pending entry whose entry is deleted. Each form
// is idempotent, and all but ADVANCE create the stream and the group if they are absent:
//
//	xrestore KEY ENTRY ID FIELD VALUE ...            unless the stream's last ID is not below ID
//	xrestore KEY COUNTERS LAST MAXDELETED ADDED
//	xrestore KEY GROUP NAME LAST READ
//	xrestore KEY CONSUMER GROUP NAME SEEN ACTIVE
//	xrestore KEY PENDING GROUP CONSUMER ID DELIVERED DELIVERIES
//	xrestore KEY ADVANCE GROUP ID                    counts the entries up to ID as read
const StreamRestore = "xrestore"

// FirstCursor starts a scan. Other cursors are CursorMark followed by the name after which the scan
// continues. Clients expect numbers, so package redisserver maps these cursors to numbers.
const (
	FirstCursor = "0"
	CursorMark  = '@'
)
