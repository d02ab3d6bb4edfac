package clientlib

import (
	"encoding/binary"
	"maps"
	"slices"

	"pegasus/netcore/proto"
)

// rankedChange is a change with its place among the records of its mutation, counted from 1 and
// before any filter.
type rankedChange struct {
	Change
	rank int32
}

// mutationPlace is the last record that a feed has returned of a mutation with further records.
type mutationPlace struct {
	decree int64
	rank   int32
}

// partialMutations has the places of a feed within mutations, by partition.
type partialMutations map[int]mutationPlace

// returned reports whether a record of a partition is at or before the place.
func (m partialMutations) returned(part int, decree int64, rank int32) bool {
	return m[part].decree == decree && rank <= m[part].rank
}

// ExactToken is Token for a consumer that stops after a number of changes. A feed that resumes from
// it does not repeat the first records of a write of several. Clients of releases before 1.5.0
// cannot read a token that lies within such a write.
func (c *Changes) ExactToken() (token []byte) {
	for _, part := range slices.Sorted(maps.Keys(c.partial)) {
		if at := c.partial[part]; at.decree >= c.next[part] {
			token = binary.BigEndian.AppendUint32(append(token, changesPartialToken), uint32(part))
			token = binary.BigEndian.AppendUint64(token, uint64(at.decree))
			token = binary.BigEndian.AppendUint32(token, uint32(at.rank))
		}
	}
	return append(token, c.Token()...)
}

// partialSize is the size of a partition number and a mutationPlace in a token.
const partialSize = 4 + 8 + 4

// cutPartial removes the places within mutations from the front of a token.
func cutPartial(token []byte) (m partialMutations, rest []byte) {
	m = partialMutations{}
	for len(token) > 1+partialSize && token[0] == changesPartialToken {
		r := proto.NewReader(token[1:])
		part := int(r.I32())
		m[part] = mutationPlace{decree: r.I64(), rank: r.I32()}
		token = r.Rest()
	}
	return m, token
}
