package redis

import "pegasus/engine/redis/keystore"

// Complexity says how the records and bytes that a command reads and writes may grow. The bytes of
// its arguments and its reply are always allowed. TestCostFollowsTheTable enforces it.
type Complexity uint8

// The kinds of Complexity. N is the size of the command's keys, or of the table if it has none.
const (
	Constant    Complexity = iota + 1
	Logarithmic            // in N
	PerElement             // Logarithmic, and linear in the elements named, returned or removed
	LinearRead             // reads are linear in N, and writes PerElement
	Linear                 // in N
)

// Excess is a cost beyond the Complexity of a command.
type Excess uint8

// The kinds of Excess.
const (
	AllElements Excess = iota + 1
	AllBytes           // of a single record
	OneStep            // Exception.Size elements, or all of a smaller key
	CubeRoot           // of the number of elements
)

// Exception is a case in which commands deliberately cost more than in Redis.
type Exception struct {
	// Kind is the type of the keys concerned; KindNone: any type.
	Kind  keystore.Kind
	Reads Excess
	// Writes says that the command also writes as much.
	Writes bool
	// Size is the length of a OneStep. Otherwise it is the number of elements up to which the
	// exception applies; 0: any number.
	Size int
	// Keys and Reason are texts for the manual.
	Keys, Reason string
}

// Exceptions is a set of entries of CostExceptions.
type Exceptions uint16

const (
	readsString Exceptions = 1 << iota
	rewritesString
	deletesAtOnce
	copiesKey
	countsFields
	longScanStep
	measuresKey
	countsRanks
	readsRankLeaf
	passesPending
	drawsByScan
	countsKeys
)

// CostExceptions has an entry for each bit of Exceptions.
var CostExceptions = map[Exceptions]Exception{
	readsString: {
		Kind: keystore.KindString, Reads: AllBytes,
		Keys:   "a string that is not in chunks",
		Reason: "it is one record; with keyspace notifications, other writes read it too",
	},
	rewritesString: {
		Kind: keystore.KindString, Reads: AllBytes, Writes: true,
		Keys: "a string that is not in chunks", Reason: "the expiry is part of the record",
	},
	deletesAtOnce: {
		Reads: OneStep, Writes: true, Size: keystore.LargeCount,
		Keys: "a key that is replaced or deleted", Reason: "only large keys are deleted in the background",
	},
	copiesKey: {Reads: AllElements, Writes: true, Keys: "any key", Reason: "each record contains the key's name"},
	countsFields: {
		Kind: keystore.KindHash, Reads: AllElements, Size: keystore.LargeCount,
		Keys: "a hash", Reason: "a count would cost each new field a second write; native records have none at any size",
	},
	longScanStep: {Reads: OneStep, Size: wholeScan, Keys: "any key", Reason: "longer steps save round trips"},
	measuresKey:  {Reads: OneStep, Size: keystore.LargeCount, Keys: "any key", Reason: "`SAMPLES` has no effect"},
	countsRanks: {
		Kind: keystore.KindSorted, Reads: AllElements, Size: keystore.RankedCount,
		Keys: "a sorted set", Reason: "an index of ranks would cost each change another write",
	},
	readsRankLeaf: {Kind: keystore.KindSorted, Reads: CubeRoot, Keys: "a sorted set", Reason: "the index of ranks has two levels"},
	passesPending: {
		Kind: keystore.KindStream, Reads: AllElements,
		Keys: "a stream, from an ID among the pending entries of other consumers", Reason: "those of a consumer are a linked list",
	},
	drawsByScan: {
		Reads: OneStep, Size: keystore.SampledCount,
		Keys: "any key or table, for each draw", Reason: "records have no numbers to draw from",
	},
	countsKeys: {
		Reads: AllElements, Reason: "a count would cost each write a read",
		Keys: "a partition that has changed since the last call, or any in a script or transaction",
	},
}
