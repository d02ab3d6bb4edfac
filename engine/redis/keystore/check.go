package keystore

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"pegasus/engine"
)

// The elements of a key are the truth, as are the type, the expiry and the generation in its head.
// Counts, bounds and indexes are derived from them, and a repair derives them again.

// RepairOutcome is the result of a step of repairing.
type RepairOutcome int

// The outcomes. KeyRepair replies with these numbers.
const (
	WellFormed RepairOutcome = iota
	Repaired
	RepairUnfinished
)

const (
	// A step of repairing ends at either number of records or bytes written.
	repairRecords = 20_000
	repairBytes   = 2 << 20
	// manyInspected is the number of records read after which a step takes no further key.
	manyInspected = 100_000
)

// Check reads all records of a key, with little memory, and returns the ways in which they are
// inconsistent. The records of native clients are not examined.
func (w *Tx) Check(name []byte) (problems []string) {
	hash := w.hash
	w.hash = w.HashKeyOf(name)
	in := inspection{k: w.at(name)}
	in.run()
	w.hash = hash
	if w.walked >= manyInspected {
		w.bytes = max(w.bytes, MaxScanBytes+1) // ends the step of ScanKeys
	}
	return in.problems
}

// Repair is Check that also corrects the key, or a part of it.
func (w *Tx) Repair(name []byte) RepairOutcome {
	in := inspection{k: w.at(name), fix: true}
	in.k.inBackground(in.run)
	switch {
	case in.unfinished:
		return RepairUnfinished
	case len(in.problems) > 0:
		return Repaired
	}
	return WellFormed
}

// inspection is the check or repair of a key.
type inspection struct {
	k   *Key
	fix bool
	// conflict means that two clusters have written the key. loser is as in arrival.list, and
	// removedAt the timestamp at which the background has removed the head.
	conflict    bool
	headTimetag uint64 // or that of its tombstone
	loser       uint64
	removedAt   int64

	problems    []string
	unfinished  bool // a correction did not fit into the step
	partial     bool // background work is under way, whose records were not examined
	headFollows bool // see precedesItsHead
	reclaiming  bool // dead records remain
}

// found notes a problem, and reports whether the caller is to correct a record now.
func (in *inspection) found(problem string) bool {
	if !slices.Contains(in.problems, problem) {
		in.problems = append(in.problems, problem)
		if in.fix {
			in.k.w.noteModified(in.k.name)
		}
	}
	return in.mayWrite()
}

func (in *inspection) mayWrite() bool {
	if w := in.k.w; in.fix && (len(w.writes) >= repairRecords || w.size >= repairBytes) {
		in.unfinished = true
	}
	return in.fix && !in.unfinished
}

// each visits any number of records. visit must copy the slices that it retains.
func (in *inspection) each(r keyRange, visit func(raw []byte, v engine.Value)) {
	in.walk(part{lower: r.lower, upper: r.upper}, func(raw []byte, v engine.Value) bool {
		visit(raw, v)
		return true
	})
}

func (in *inspection) walk(p part, visit func(raw []byte, v engine.Value) bool) {
	p.passing = true
	in.k.w.eachOf(p, func(raw []byte, v engine.Value) bool {
		in.k.w.keySize = 0 // the raw keys of lookups are not retained either
		return visit(raw, v)
	})
}

func (in *inspection) put(raw, value []byte) {
	in.k.w.put(bytes.Clone(raw), bytes.Clone(value), in.k.expire)
}

func (in *inspection) discard(raw []byte, problem string) {
	if in.found(problem) {
		in.k.w.remove(bytes.Clone(raw))
	}
}

// open reads the head, and reports whether the key can be examined.
func (in *inspection) open() bool {
	k := in.k
	k.openHead()
	if k.expired != nil || k.kind == KindForeign || len(k.hash) == 0 {
		in.partial = k.expired != nil
		return false
	}
	in.reclaiming = k.reclaiming && k.loadProgress().settled == 0
	in.partial = in.reclaiming || k.converting
	return true
}

func (in *inspection) run() {
	k := in.k
	if !in.open() {
		if in.fix && k.expired != nil && k.expired.extended {
			k.schedule(k.w.Now())
		}
		return
	}
	if in.conflict && !k.w.isOwn(k.timetag) && in.lacksElements() {
		return // they may still be on their way
	}
	if !k.hasHead && !in.conflict {
		in.adoptSortedSet()
	}
	if in.checkString() {
		return
	}
	in.checkStrays()
	switch k.kind {
	case KindNone:
		in.checkLostMembers()
	case KindString:
		in.checkChunks()
	case KindHash:
		in.checkLostMembers()
		in.checkHash()
	case KindSet:
		in.checkSet()
	case KindSorted:
		in.checkSorted()
	case KindList:
		in.checkList()
	case KindStream:
		in.checkStream()
	}
	if in.fix && len(in.problems) > 0 && k.kind != KindNone {
		k.nonEmpty = false
		if !in.unfinished || !k.empty() {
			k.Save()
		}
	}
	if in.fix && k.extended && k.hasWork() { // its due entry may be missing
		k.schedule(k.w.Now())
	}
}

// checkString finds a string beside a head, and reports whether the string is the key. A native
// client may keep a value beside the fields of a hash.
func (in *inspection) checkString() (isString bool) {
	k := in.k
	v, exist := k.w.get(k.home())
	if !exist || k.kind == KindNone || k.kind == KindHash && in.loser == 0 {
		return false
	}
	problem := "a string hides a " + k.kind.String()
	if in.conflict && v.Timetag < k.timetag {
		in.discard(k.home(), problem)
		return false
	}
	if in.found(problem) {
		k.drop()
	}
	return true
}

// adoptSortedSet gives a head to a sorted set that has lost it, and would pass for a hash.
func (in *inspection) adoptSortedSet() {
	k := in.k
	scores := startingWith(k.raw([]byte(markScore)))
	in.walk(part{lower: scores.lower, upper: scores.upper}, func(raw []byte, v engine.Value) bool {
		if position := k.Sorted().positionOf(raw); in.isIndexOfMember(position) {
			in.found("a sorted set has no head")
			k.kind, k.expire = KindSorted, v.Expire
		}
		return k.kind == KindNone
	})
}

// contentMarks lists the types that use each mark.
var contentMarks = [...]struct {
	mark string
	kind Kind
}{
	{markChunk, KindString}, {markList, KindList}, {markRanks, KindSorted}, {markScore, KindSorted}, {markDeadline, KindHash},
	{markStream, KindStream},
}

// checkStrays finds records of other types and generations. No command sees them, but they would
// become part of a later key.
func (in *inspection) checkStrays() {
	k := in.k
	var strays []keyRange
	for _, c := range contentMarks {
		if c.kind != k.kind || c.kind == KindHash && !k.extended {
			strays = append(strays, startingWith(k.raw([]byte(c.mark))))
		}
	}
	if k.kind == KindList || k.kind == KindStream || k.kind <= KindHash && k.generation > 0 && !k.reclaiming {
		strays = append(strays, k.generationElements())
	}
	if k.generation > 0 && !(in.reclaiming && k.dropped) {
		strays = append(strays, keyRange{k.home([]byte(markGeneration)), k.raw()}, k.homeContent())
		if k.kind > KindHash {
			strays = append(strays, k.homeElements())
		}
	}
	if s, _ := k.loadStage(); len(s.head) == 0 {
		strays = append(strays, k.generationsAbove(k.generation))
	} else {
		in.partial = true
	}
	if !k.reclaiming {
		raw := k.home([]byte(markProgress))
		strays = append(strays, keyRange{raw, successor(raw)})
	}
	for _, r := range strays {
		in.walk(part{lower: r.lower, upper: r.upper}, func(raw []byte, v engine.Value) bool {
			if k.kind <= KindHash && !hasContentShape(k.homeSortKey(raw), v.User) {
				return true
			}
			if in.precedesItsHead(raw, v) {
				return true
			}
			in.discard(raw, "records of another type or an earlier key remain")
			return in.fix && !in.unfinished
		})
	}
}

// precedesItsHead reports whether a record may belong to a new key whose head has yet to arrive. A
// copy of another cluster's store sends the generations first. The records of a stream's groups
// change without the head, so they announce none.
func (in *inspection) precedesItsHead(raw []byte, v engine.Value) bool {
	rest, inGeneration := bytes.CutPrefix(in.k.homeSortKey(raw), []byte(markGeneration))
	if !in.conflict || !inGeneration || len(rest) < 8 || in.k.w.isOwn(v.Timetag) || v.Timetag <= in.headTimetag {
		return false
	}
	inStream, isStream := bytes.CutPrefix(rest[8:], []byte(markStream))
	in.headFollows = in.headFollows || !isStream || bytes.HasPrefix(inStream, []byte(streamMarkEntry))
	return in.headFollows
}

// lacksElements reports whether a key that cannot be empty has no element at all.
func (in *inspection) lacksElements() bool {
	k := in.k
	if k.kind <= KindString || k.kind == KindStream {
		return false
	}
	all := k.contents()
	some, _ := k.w.collect(all[len(all)-1:], nil, false, quota{1, 1})
	return len(some) == 0 && !k.staged
}

// hasContentShape distinguishes the records of a key from native records whose sort keys start
// alike, as small numbers and texts with their length do.
func hasContentShape(sort, value []byte) bool {
	if string(sort) == markProgress {
		return len(value) >= 32 && value[0] == 0 // starts with a timestamp
	}
	if len(sort) <= len(markList) || int(sort[1]) == len(sort)-len(markList) {
		return false
	}
	rest := sort[len(markList):]
	switch string(sort[:len(markList)]) {
	case markGeneration:
		return len(rest) > 8 && rest[0] < ' '
	case markChunk:
		_, ok := chunkOffset(sort)
		return ok
	case markList:
		return (len(rest) == 8 || len(rest) == 16) && (rest[0] == 0x7f || rest[0] == 0x80)
	case markRanks:
		return len(rest) > 1 && len(rest) < 6 && (rest[0] == 'b' || rest[0] == 'c')
	case markScore:
		return len(rest) >= 8 && len(value) == 0
	case markDeadline:
		return len(rest) >= 4 && len(value) == 8
	case markStream:
		return len(value) > 0 && strings.IndexByte(streamMarkEntry+streamMarkNode+streamMarkGroup+streamMarkMembers, rest[0]) >= 0
	}
	return false
}

// removeLostMembers is the part of run that concerns only this cluster's records.
func (in *inspection) removeLostMembers() {
	in.removedAt = 0
	if in.open() && in.k.kind <= KindHash && in.k.w.isOwn(in.loser) {
		in.checkLostMembers()
	}
}

// checkLostMembers finds the members of a set or sorted set whose head has lost a conflict. They
// would pass for fields.
func (in *inspection) checkLostMembers() {
	if in.loser == 0 && in.removedAt == 0 || in.reclaiming && in.k.dropped {
		return
	}
	in.each(in.k.homeElements(), func(raw []byte, v engine.Value) {
		at, cluster := engine.TimetagTimestamp(v.Timetag), engine.TimetagCluster(v.Timetag)
		sameWriter := cluster == 0 || cluster == engine.TimetagCluster(in.loser)
		if at < in.removedAt || sameWriter && at <= engine.TimetagTimestamp(in.loser) {
			in.discard(raw, "members of a deleted key remain")
		}
	})
}

// checkExpiry finds a record that would end at another time than its key.
func (in *inspection) checkExpiry(raw []byte, v engine.Value) {
	lasts := func(expire uint32) bool { return expire == 0 || expire == forever }
	k := in.k
	if v.Expire != k.expire && !(lasts(v.Expire) && lasts(k.expire)) && !k.converting && in.found("records expire apart from the head") {
		in.put(raw, v.User)
	}
}

// setCount compares the count in the head with the elements.
func (in *inspection) setCount(n int64) {
	if k := in.k; k.count != n {
		in.found(fmt.Sprintf("the head counts %d elements, and there are %d", k.count, n))
		k.count = n
	}
}
