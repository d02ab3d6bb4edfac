package crosstag

import (
	"bytes"
	"slices"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// plan divides a request among the partitions.
type plan struct {
	layout    txn.Layout
	shares    map[txn.Range]*share
	shareList []*share // shareList has the same shares in a fixed order, with the home's first.
	// refusal, unless empty, is the error for the whole request. The plan then has only the home.
	refusal string

	// locksTable is set if the shares are all partitions, with txn.WholePartition. Otherwise
	// furtherHashes has the locks that the evaluation has added, exclusive if scriptWrites.
	locksTable    bool
	furtherHashes map[uint64]bool
	scriptWrites  bool // a script may write any key

	readsStrings bool     // a command may depend on the value of a string
	mayAdd       bool     // a command may store new data
	words        [][]byte // words is a buffer for the command that is being added.
}

// share is the part of a plan for one partition.
type share struct {
	hashRange txn.Range
	locks     []txn.Lock // distinct and in order, once the plan is complete
	// reads is a payload with the commands or queries that the partition has yet to answer, or nil.
	reads []byte
	// furtherLocks go with the next reads, and guesses becomes those at the end of a run.
	furtherLocks []txn.Lock
	guesses      []byte
	// resultStarts has the first bytes of each result after which the rehearsal has continued.
	resultStarts map[string]bool
	writes       []byte // writes is the payload with its effects, or nil if it has none.
	// trackPayload has the reads that client caches track, if there are no writes to carry them.
	trackPayload []byte
}

// maxRehearsedWord is the length above which an argument is left out of a rehearsal. Such a word is
// a value, on which the reads hardly depend.
const maxRehearsedWord = 256

var spreadLayout = keystore.Layout{Spread: true}

// undeclaredLocks are the locks that the earlier attempts of a request have needed.
type undeclaredLocks struct {
	hashes []uint64
	table  bool // all partitions
}

// newPlan returns the plan for a request. Unless write is set, its commands may only read.
func newPlan(l txn.Layout, req *proto.RedisRequest, write bool, undeclared undeclaredLocks) plan {
	p := plan{layout: l, shares: map[txn.Range]*share{}}
	refusal := tooLargeError
	if len(req.Commands) <= redis.MaxCrossTagRequestBytes {
		refusal = p.addCommands(req, write)
	}
	if refusal != "" {
		p = plan{layout: l, shares: map[txn.Range]*share{}, refusal: refusal}
		p.lock(req.HashKey, false)
		return p
	}
	p.addUndeclared(undeclared)
	return p
}

// addCommands skips the commands that the evaluation will refuse.
func (p *plan) addCommands(req *proto.RedisRequest, write bool) (refusal string) {
	p.lock(req.HashKey, false)
	parser := resp.Parser{MaxBytes: len(req.Commands)}
	for rest := req.Commands; len(rest) > 0 && p.refusal == ""; {
		n, _, err := parser.Next(rest)
		if err != nil || n == 0 {
			break
		}
		rest = rest[n:]
		if len(parser.Words) > 0 {
			p.scriptWrites = p.addCommand(parser.Words, write) || p.scriptWrites
		}
	}
	tags := 0
	for _, s := range p.shareList {
		s.locks = txn.Distinct(s.locks)
		for i := range s.locks {
			s.locks[i].Write = s.locks[i].Write || p.scriptWrites
		}
		tags += len(s.locks)
		if !p.readsStrings && s.reads != nil {
			s.reads[1] = kindOutline
		}
	}
	if tags > redis.MaxCrossTagTags {
		return tooLargeError
	}
	return p.refusal
}

// addUndeclared completes the locks. Each participant then gets a rehearsal, even an empty one,
// because the evaluation needs its time.
func (p *plan) addUndeclared(u undeclaredLocks) {
	if !u.table && len(u.hashes) == 0 {
		return
	}
	p.locksTable = u.table
	if u.table {
		for _, r := range p.layout.Ranges() {
			p.shareOf(r).locks = []txn.Lock{txn.WholePartition}
		}
	}
	for i := 0; !u.table && i < len(u.hashes); i++ {
		s := p.shareOf(p.layout.RangeOf(u.hashes[i]))
		s.locks = append(s.locks, txn.Lock{Hash: u.hashes[i], Write: p.scriptWrites})
	}
	for _, s := range p.shareList {
		s.locks = txn.Distinct(s.locks)
		s.addRehearsal()
	}
}

// addCommand locks the keys of a command, and has it rehearsed.
func (p *plan) addCommand(words [][]byte, write bool) (isWritingScript bool) {
	if isWatch(words) && len(words[1]) <= engine.MaxHashKeyLen {
		p.lockKey(words[1], false).addRehearsal(words...)
		return false
	}
	cmd := redis.Find(words[0])
	if redis.Authorize(cmd, words, redis.Context{ReadOnly: !write, Layout: true}) != "" {
		return false
	}
	at, problem := cmd.Place(spreadLayout, words)
	writes, script := cmd.Writes(words), cmd.Group == redis.ScriptGroup
	p.readsStrings = p.readsStrings || !cmd.IgnoresStrings(words)
	p.mayAdd = p.mayAdd || cmd.MayAdd(words)
	switch {
	case problem != "":
	case at.Keys == 0 && cmd.Group == "" && cmd.Route != redis.ToTable:
		p.refusal = "ERR the internal command " + cmd.Name + " cannot run across hash tags"
	case at.Keys == 0:
	case at.Spread && cmd.Split != redis.Whole && cmd.Split != redis.FirstHit:
		p.addByKey(cmd, words, writes)
	case at.Spread || cmd.MayUseAnyKey(words) || cmd.Name == redis.ScriptStore: // no partition has all its records
		cmd.EachUsedKey(words, func(key []byte) { p.lockKey(key, writes).addRehearsal(key) })
	default:
		p.words = append(p.words[:0], words...)
		for i, word := range words {
			if len(word) > maxRehearsedWord && len(word) != len(at.First) {
				p.words[i] = nil
			}
		}
		p.lockKey(at.First, writes).addRehearsal(p.words...)
	}
	return script && writes
}

// addByKey adds a command that treats each key by itself, such as MGET or MSET.
func (p *plan) addByKey(cmd *redis.Command, words [][]byte, writes bool) {
	p.words = append(p.words[:0], words[0], nil, nil)[:1+cmd.Keys.Step]
	for i := 1; i < len(words); i += cmd.Keys.Step {
		p.words[1] = words[i]
		p.lockKey(words[i], writes).addRehearsal(p.words...)
	}
}

func (p *plan) lockKey(name []byte, write bool) *share { return p.lock(keystore.HashKey(name), write) }

func (p *plan) lock(hashKey []byte, write bool) *share {
	if engine.IsTransactionHashKey(hashKey) {
		p.refusal = redis.ReservedKey
	}
	hash := proto.KeyHash(hashKey)
	s := p.shareOf(p.layout.RangeOf(hash))
	s.locks = append(s.locks, txn.Lock{Hash: hash, Write: write})
	return s
}

// shareOf returns the share of a range, and adds it if it is new.
func (p *plan) shareOf(r txn.Range) *share {
	s := p.shares[r]
	if s == nil {
		s = &share{hashRange: r, locks: make([]txn.Lock, 0, 8)}
		p.shares[r], p.shareList = s, append(p.shareList, s)
	}
	return s
}

// addFurtherLock adds the lock of a hash key to the next request of its share.
func (p *plan) addFurtherLock(hashKey []byte) *share {
	if p.furtherHashes == nil {
		p.furtherHashes = map[uint64]bool{}
	}
	hash := proto.KeyHash(hashKey)
	s := p.shareOf(p.layout.RangeOf(hash))
	p.furtherHashes[hash], s.furtherLocks = true, append(s.furtherLocks, txn.Lock{Hash: hash, Write: p.scriptWrites})
	return s
}

// addRehearsal adds a command, unless there are no words.
func (s *share) addRehearsal(words ...[]byte) {
	if s.reads == nil {
		s.reads = append(make([]byte, 0, 256), payloadMarker, kindRehearse)
	}
	if len(words) > 0 {
		s.reads = resp.AppendCommand(s.reads, words...)
	}
}

// repeatsRecords notes a result of the rehearsal, and reports whether an earlier one began alike.
// The partition forgets its results, so commands on the same large key would each send it again.
func (s *share) repeatsRecords(result []byte) bool {
	const comparedBytes = 256
	if s.resultStarts == nil {
		s.resultStarts = map[string]bool{}
	}
	start := string(result[:min(len(result), comparedBytes)])
	repeats := s.resultStarts[start]
	s.resultStarts[start] = true
	return repeats
}

// mayHaveWatch reports whether a rehearsal may check a watched key, which only its partition can.
func mayHaveWatch(rehearsal []byte) bool { return bytes.Contains(rehearsal, []byte(redis.Watched)) }

// lockingShare returns the share that has locked a hash key, or nil.
func (p *plan) lockingShare(hashKey []byte, write bool) *share {
	hash := proto.KeyHash(hashKey)
	s := p.shares[p.layout.RangeOf(hash)]
	if s == nil || p.locksTable || p.furtherHashes[hash] && (p.scriptWrites || !write) {
		return s
	}
	if i, found := slices.BinarySearchFunc(s.locks, txn.Lock{Hash: hash}, txn.ByHash); !found || write && !s.locks[i].Write {
		return nil
	}
	return s
}

func (p *plan) parts() []txn.Part {
	parts := make([]txn.Part, len(p.shareList))
	for i, s := range p.shareList {
		parts[i] = txn.Part{Range: s.hashRange, Locks: s.locks, Reads: s.reads}
	}
	return parts
}
