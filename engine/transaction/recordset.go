package transaction

import (
	"bytes"

	"pegasus/netcore/txnwire"
)

// recordSet maps raw keys to records. The usual few need no allocation. The zero value is ready.
type recordSet struct {
	count int
	keys  [fewRecords][]byte
	few   [fewRecords]txnwire.Record
	more  map[string]txnwire.Record
}

const fewRecords = 4

func (s *recordSet) get(key []byte) (r txnwire.Record, ok bool) {
	for i := range s.count {
		if bytes.Equal(s.keys[i], key) {
			return s.few[i], true
		}
	}
	r, ok = s.more[string(key)]
	return r, ok
}

// put keeps key and the record's value, which must not change afterwards.
func (s *recordSet) put(key []byte, r txnwire.Record) {
	for i := range s.count {
		if bytes.Equal(s.keys[i], key) {
			s.few[i] = r
			return
		}
	}
	if s.count < fewRecords {
		s.keys[s.count], s.few[s.count] = key, r
		s.count++
		return
	}
	if s.more == nil {
		s.more = map[string]txnwire.Record{}
	}
	s.more[string(key)] = r
}
