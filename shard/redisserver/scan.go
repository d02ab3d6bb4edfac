package redisserver

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"pegasus/clientlib/route"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// A cursor is the ID of a position (see keystore.CursorID). A server remembers the positions that
// it has passed on, and leaves other IDs to the primary.
//
// SCAN has the partition index above the ID, and masks the ID with a hash of the table's ID and its
// partition count. After a split, a merge or a change of the layout the position is thus unknown,
// and the scan starts over.

const invalidCursor = "ERR invalid cursor"

// scanKey executes HSCAN, SSCAN and ZSCAN.
func scanKey(c *Conn, cmd *command) verdict {
	id, err := strconv.ParseUint(string(cmd.words[2]), 10, 64)
	if err != nil {
		return invalidCursor
	}
	words := slices.Clone(cmd.words)
	if words[2] = c.server.elementCursors.Get(id); words[2] == nil {
		words[2] = strconv.AppendUint(nil, id, 10)
	}
	call := c.prepareCall(&c.db.scope, c.replies.reserve(), 0, false, cmd.placement.Hash, &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)})
	call.convertReply = func(_ *Call, text []byte) ([]byte, bool) {
		next, rest, _, ok := cutPage(text)
		if !ok || len(next) == 0 || next[0] != keystore.CursorMark {
			return text, true
		}
		w := resp.Writer{}
		w.Array(2)
		w.Text(strconv.FormatUint(c.server.elementCursors.Put(next), 10))
		return append(w.B, rest...), true
	}
	c.calls.start(call)
	return proceed
}

// cutPage splits the reply to a step of a scan into its cursor and the n encoded elements after it.
func cutPage(text []byte) (cursor, rest []byte, n int, ok bool) {
	head, rest, _ := resp.Cut(text)
	first, rest, err := resp.Cut(rest)
	return first.Text, rest, head.Count() - 1, err == nil && head.Count() > 0 && first.IsString()
}

func scan(c *Conn, cmd *command) verdict {
	words := cmd.words
	count, pattern, kind := int64(10), []byte(nil), []byte(nil)
	for i := 2; i < len(words); i += 2 {
		if i+1 == len(words) {
			return "ERR syntax error"
		}
		switch strings.ToUpper(string(words[i])) {
		case "MATCH":
			pattern = redis.ScanPattern(words[i+1])
		case "TYPE":
			kind = redis.ScanType(words[i+1])
		case "COUNT":
			n, err := strconv.ParseInt(string(words[i+1]), 10, 64)
			if err != nil {
				return "ERR value is not an integer or out of range"
			}
			if n < 1 {
				return "ERR syntax error"
			}
			count = min(n, maxScanCount)
		default:
			return "ERR syntax error"
		}
	}
	cursor, err := strconv.ParseUint(string(words[1]), 10, 64)
	if err != nil {
		return invalidCursor
	}
	step := &scanStep{conn: c, cursor: cursor, args: cloneWords([][]byte{strconv.AppendInt(nil, count, 10), pattern, kind})}
	step.call = c.preparePartitionCall(c.replies.reserve(), 0, false)
	step.call.beforeAttempt, step.call.convertReply = step.beforeAttempt, step.convertReply
	c.calls.startExclusive(step.call)
	return proceed
}

// scanStep is one SCAN command. Successive ones visit the partitions in ascending order.
type scanStep struct {
	conn   *Conn
	call   *Call
	cursor uint64
	args   [][]byte // of keystore.KeyScan, after the position

	// These describe the latest attempt.
	routeMap   *route.Map
	mask       uint64
	partition  int32
	isComplete bool // it was not sent, because no partition is left
}

// cursorMask returns the mask of the cursors for a map. Servers of earlier releases use none.
func (s *Server) cursorMask(m *route.Map) uint64 {
	if !s.hasVersion(clusterversion.ResumedScans) || plantedbug.Is(KeepCursor) {
		return 0
	}
	// A CRC, like the ID, is linear: the masks of two counts would turn a position into its
	// neighbour.
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(m.App)<<32|uint64(len(m.Entries))))
	return binary.BigEndian.Uint64(sum[:]) >> (64 - keystore.CursorBits)
}

func (s *scanStep) beforeAttempt(m *route.Map) (reply []byte) {
	c := s.conn
	s.routeMap, s.mask = m, c.server.cursorMask(m)
	part, id := s.cursor>>keystore.CursorBits, s.cursor%(1<<keystore.CursorBits)^s.mask
	if s.cursor == 0 || part >= uint64(len(m.Entries)) {
		part, id = 0, 0
	}
	// A started partition is finished even if it has moved.
	s.partition = int32(part)
	if id == 0 {
		if s.partition, s.isComplete = s.nextCoveredPartition(s.partition); s.isComplete {
			return []byte("*2\r\n$1\r\n0\r\n*0\r\n")
		}
	}
	name, from, args := keystore.KeyScan, c.server.keyCursors.Get(id), s.args
	switch {
	case from != nil || id == 0:
	case s.mask == 0:
		name, from = redis.KeyScanAt, strconv.AppendUint(nil, id, 10)
	default:
		name, from = redis.KeyScanResume, strconv.AppendUint(nil, id, 10)
	}
	if s.isUnfinishedChild() {
		args = slices.Concat([][]byte{[]byte("1")}, args[1:])
	}
	c.routeToShare(s.call, m, m.Share(s.partition), append([][]byte{[]byte(name), from}, args...)...)
	return nil
}

// isUnfinishedChild reports whether the partition is the child of a split that its parent still
// serves. The request then only confirms that, so that the scan of the parent has covered the
// child.
func (s *scanStep) isUnfinishedChild() bool { return s.routeMap.Entries[s.partition].Ballot < 0 }

// nextCoveredPartition returns the first partition at or after from whose keys this server lists.
func (s *scanStep) nextCoveredPartition(from int32) (partition int32, none bool) {
	for m := s.routeMap; int(from) < len(m.Entries); from++ {
		if s.conn.server.coversPartition(s.call.table, m, m.Partition(uint64(from))) {
			return from, false
		}
	}
	return 0, true
}

func (s *scanStep) convertReply(_ *Call, text []byte) ([]byte, bool) {
	if string(text) == redis.UnknownPosition {
		s.cursor = 0
		return nil, false
	}
	next, rest, n, ok := cutPage(text)
	if !ok || s.isComplete {
		return text, true
	}
	if s.isUnfinishedChild() {
		next, rest, n = nil, nil, 0
	}
	partition, none, cursor := s.partition, false, uint64(0)
	if len(next) == 0 {
		partition, none = s.nextCoveredPartition(partition + 1)
	}
	if !none {
		cursor = uint64(partition)<<keystore.CursorBits | s.conn.server.keyCursors.Put(next) ^ s.mask
	}
	w := resp.Writer{}
	w.Array(2)
	w.Text(strconv.FormatUint(cursor, 10))
	w.Array(n)
	return append(w.B, rest...), true
}

// maxScanCount limits the keys that one step of a scan examines.
const maxScanCount = 10_000

const tooManyKeysReply = "-ERR there are more keys than a reply may have; use SCAN\r\n"

func keys(c *Conn, cmd *command) verdict {
	var found resp.Writer
	var total int
	count, pattern := strconv.AppendInt(nil, maxScanCount, 10), bytes.Clone(redis.ScanPattern(cmd.words[1]))
	c.calls.startExclusive(c.prepareWalk(c.replies.reserve(), false, walker{
		begin: func(m *route.Map) []int32 {
			found, total = c.newReply(nil), 0
			return c.db.coveredPartitions(m)
		},
		request: func(from []byte) [][]byte { return [][]byte{[]byte(keystore.KeyScan), from, count, pattern, nil} },
		handleReply: func(text []byte) (next, reply []byte) {
			next, rest, n, ok := cutPage(text)
			total += n
			if !ok {
				return nil, text
			}
			if len(found.B)+len(rest) > keystore.MaxReply {
				return nil, []byte(tooManyKeysReply)
			}
			found.Append(rest)
			if found.Refused() {
				return nil, c.endReply(&found)
			}
			return next, nil
		},
		finalReply: func() []byte {
			var w resp.Writer
			w.Array(total)
			return append(w.B, found.B...)
		},
	}))
	return proceed
}

// randomkey answers with a key of the first partition that has any, in a random order.
func randomkey(c *Conn, _ *command) verdict {
	count := strconv.AppendInt(nil, 100, 10)
	c.calls.startExclusive(c.prepareWalk(c.replies.reserve(), false, walker{
		begin: func(m *route.Map) []int32 {
			partitions := m.Serving()
			for i := range partitions {
				j := c.calls.rand.Below(i + 1)
				partitions[i], partitions[j] = partitions[j], partitions[i]
			}
			return partitions
		},
		request: func(from []byte) [][]byte {
			if from == nil { // a primary of an earlier release replies with its first keys
				from = []byte(keystore.AtRandom)
			}
			return [][]byte{[]byte(keystore.KeyScan), from, count, nil, nil}
		},
		handleReply: func(text []byte) (next, reply []byte) {
			next, rest, n, ok := cutPage(text)
			if !ok {
				return nil, text
			}
			for i := c.calls.rand.Below(max(n, 1)); i > 0; i-- {
				rest = rest[resp.Size(rest):]
			}
			if n > 0 {
				return nil, rest[:resp.Size(rest)]
			}
			return next, nil
		},
		finalReply: func() []byte {
			w := resp.Writer{V3: c.v3}
			w.Null()
			return w.B
		},
	}))
	return proceed
}
