package proto

import (
	"maps"
	"reflect"
	"slices"
	"sync"
)

// fastCodec is a hand-written encoder and decoder of a struct, compatible with the schema codec but
// without reflection. Either function may be nil. read consumes the fields in the order that our
// encoder writes them, and leaves anything else to the schema codec.
type fastCodec struct {
	append func(dst []byte, v reflect.Value) []byte
	read   func(r *Reader, v reflect.Value)
}

// fastCodecs covers the structs that dominate the traffic between meta and replica servers: each of a
// thousand servers learns of a thousand others and reports thousands of replicas. It also covers
// the partition lists for clients.
var fastCodecs = map[reflect.Type]fastCodec{
	reflect.TypeFor[AppInfo]():                quickOf((*AppInfo).append, nil),
	reflect.TypeFor[PeerNode]():               quickOf((*PeerNode).append, nil),
	reflect.TypeFor[PartitionConfig]():        quickOf((*PartitionConfig).append, (*PartitionConfig).read),
	reflect.TypeFor[PartitionConfiguration](): quickOf((*PartitionConfiguration).append, nil),
	reflect.TypeFor[ReplicaReport]():          quickOf(nil, (*ReplicaReport).read),
	reflect.TypeFor[ReplicaLoad]():            quickOf(nil, (*ReplicaLoad).read),
}

func quickOf[T any](write func(*T, []byte) []byte, read func(*T, *Reader)) (q fastCodec) {
	if write != nil {
		q.append = func(dst []byte, v reflect.Value) []byte {
			if v.CanAddr() {
				return write(v.Addr().Interface().(*T), dst)
			}
			t := v.Interface().(T)
			return write(&t, dst)
		}
	}
	if read != nil {
		q.read = func(r *Reader, v reflect.Value) { read(v.Addr().Interface().(*T), r) }
	}
	return q
}

// plan combines the hand-written functions with the struct's schema codec s.
func (q fastCodec) plan(s *structPlan) *plan {
	p := &plan{TStruct, 1, s.append, s.read}
	if q.append != nil {
		p.append = q.append
	}
	if q.read != nil {
		p.read = func(r *Reader, v reflect.Value, depth int) {
			q.read(r, v)
			s.read(r, v, depth)
		}
	}
	return p
}

// nextFieldIs consumes the header of a field if that field is next.
func (r *Reader) nextFieldIs(typ byte, id int16) bool {
	h := r.b[r.off:]
	if len(h) < 3 || h[0] != typ || h[1] != byte(uint16(id)>>8) || h[2] != byte(id) {
		return false
	}
	r.off += 3
	return true
}

func (h *HostPort) append(dst []byte) []byte {
	return append(AppendI16(AppendBlob(dst, h.Host), int16(h.Port)), byte(h.Kind))
}

func (n *PeerNode) append(dst []byte) []byte {
	dst = AppendBlob(AppendField(dst, TStruct, 1), n.Node[:])
	dst = n.Address.append(AppendField(dst, TStruct, 2))
	dst = AppendI32(AppendField(dst, TI32, 3), n.Shards)
	dst = AppendI32(AppendField(dst, TI32, 4), n.ShardPort)
	dst = n.Transfer.append(AppendField(dst, TStruct, 5))
	dst = AppendBool(AppendField(dst, TBool, 6), n.Alive)
	if n.Incarnation != 0 {
		dst = AppendI64(AppendField(dst, TI64, 7), n.Incarnation)
	}
	if n.Draining {
		dst = AppendBool(AppendField(dst, TBool, 8), true)
	}
	if n.Redis != nil {
		dst = AppendI32(AppendField(AppendField(dst, TStruct, 9), TI32, 1), n.Redis.Port)
		dst = AppendI64(AppendField(dst, TI64, 2), n.Redis.Since)
		dst = n.Redis.Sentinel.appendIfSet(n.Redis.Address.appendIfSet(dst, 3), 4)
		if n.Redis.Checkable {
			dst = AppendBool(AppendField(dst, TBool, 5), true)
		}
		if n.Redis.Forwards {
			dst = AppendBool(AppendField(dst, TBool, 6), true)
		}
		dst = append(dst, TStop)
	}
	return append(dst, TStop)
}

func (a RedisAddress) appendIfSet(dst []byte, id int16) []byte {
	if a == (RedisAddress{}) {
		return dst
	}
	dst = AppendBlob(AppendField(AppendField(dst, TStruct, id), TString, 1), a.Host)
	return append(AppendI32(AppendField(dst, TI32, 2), a.Port), TStop)
}

func (a *AppInfo) append(dst []byte) []byte {
	dst = AppendI32(AppendField(dst, TI32, 1), int32(a.Status))
	dst = AppendBlob(AppendField(dst, TString, 2), a.AppType)
	dst = AppendBlob(AppendField(dst, TString, 3), a.AppName)
	dst = AppendI32(AppendField(dst, TI32, 4), a.AppID)
	dst = AppendI32(AppendField(dst, TI32, 5), a.PartitionCount)
	dst = AppendI32(append(AppendField(dst, TMap, 6), TString, TString), int32(len(a.Envs)))
	if len(a.Envs) > 0 {
		for _, key := range slices.Sorted(maps.Keys(a.Envs)) {
			dst = AppendBlob(AppendBlob(dst, key), a.Envs[key])
		}
	}
	dst = AppendBool(AppendField(dst, TBool, 7), a.IsStateful)
	dst = AppendI32(AppendField(dst, TI32, 8), a.MaxReplicaCount)
	for i, second := range [...]int64{a.ExpireSecond, a.CreateSecond, a.DropSecond} {
		dst = AppendI64(AppendField(dst, TI64, int16(9+i)), second)
	}
	dst = appendIfSet(dst, 12, a.Duplicating)
	dst = AppendI32(AppendField(dst, TI32, 13), a.InitPartitionCount)
	dst = appendIfSet(appendIfSet(dst, 14, a.IsBulkLoading), 15, a.AtomicIdempotent)
	return append(dst, TStop)
}

func appendIfSet(dst []byte, id int16, b *bool) []byte {
	if b == nil {
		return dst
	}
	return AppendBool(AppendField(dst, TBool, id), *b)
}

var helloWithoutApps = sync.OnceValue(func() *structPlan {
	t := reflect.TypeFor[NodeHello]()
	p := buildStruct(t)
	p.fields = slices.DeleteFunc(p.fields, func(f fieldPlan) bool { return t.Field(f.index).Name == "Apps" })
	return p
})

// UnmarshalWithoutApps is like Unmarshal but skips Apps.
func (m *NodeHello) UnmarshalWithoutApps(b []byte) error {
	r := NewReader(b)
	helloWithoutApps().read(&r, reflect.ValueOf(m).Elem(), 0)
	return r.Err()
}

func (c *PartitionConfiguration) append(dst []byte) []byte {
	dst = AppendI64(AppendField(dst, TStruct, 1), c.PID.Thrift())
	dst = AppendI64(AppendField(dst, TI64, 2), int64(c.Ballot))
	dst = AppendI32(AppendField(dst, TI32, 3), c.MaxReplicaCount)
	dst = AppendI64(AppendField(dst, TStruct, 4), int64(c.Primary))
	for i, list := range [...][]RPCAddress{c.Secondaries, c.LastDrops} {
		dst = AppendList(AppendField(dst, TList, int16(5+i)), TStruct, len(list))
		for _, a := range list {
			dst = AppendI64(dst, int64(a))
		}
	}
	dst = AppendI64(AppendField(dst, TI64, 7), int64(c.LastCommittedDecree))
	dst = AppendI32(AppendField(dst, TI32, 8), c.PartitionFlags)
	if c.HPPrimary != (HostPort{}) {
		dst = c.HPPrimary.append(AppendField(dst, TStruct, hpPrimaryID))
	}
	for i, list := range [...][]HostPort{c.HPSecondaries, c.HPLastDrops} {
		if list != nil {
			dst = AppendList(AppendField(dst, TList, int16(hpPrimaryID+1+i)), TStruct, len(list))
			for j := range list {
				dst = list[j].append(dst)
			}
		}
	}
	return append(dst, TStop)
}

func (c *PartitionConfig) append(dst []byte) []byte {
	dst = AppendI64(AppendField(dst, TStruct, 1), c.GPID.Thrift())
	dst = AppendI64(AppendField(dst, TI64, 2), int64(c.Ballot))
	dst = AppendBlob(AppendField(dst, TStruct, 3), c.Primary[:])
	dst = AppendList(AppendField(dst, TList, 4), TStruct, len(c.Secondaries))
	for i := range c.Secondaries {
		dst = AppendBlob(dst, c.Secondaries[i][:])
	}
	if c.Partitions != 0 {
		dst = AppendI32(AppendField(dst, TI32, 5), c.Partitions)
	}
	if c.SplitAt != 0 {
		dst = AppendI64(AppendField(dst, TI64, 6), int64(c.SplitAt))
	}
	return append(dst, TStop)
}

func (c *PartitionConfig) read(r *Reader) {
	if r.nextFieldIs(TStruct, 1) {
		c.GPID = GPIDFromThrift(r.I64())
	}
	if r.nextFieldIs(TI64, 2) {
		c.Ballot = Ballot(r.I64())
	}
	if r.nextFieldIs(TStruct, 3) {
		c.Primary.read(r)
	}
	if r.nextFieldIs(TList, 4) {
		_, n := r.ListHeader(4 + len(NodeID{}))
		c.Secondaries = make([]NodeID, n)
		for i := range c.Secondaries {
			c.Secondaries[i].read(r)
		}
	}
	if r.nextFieldIs(TI32, 5) {
		c.Partitions = r.I32()
	}
}

func (m *ReplicaReport) read(r *Reader) {
	if r.nextFieldIs(TStruct, 1) {
		m.GPID = GPIDFromThrift(r.I64())
	}
	if r.nextFieldIs(TI64, 2) {
		m.Ballot = Ballot(r.I64())
	}
	if r.nextFieldIs(TI32, 3) {
		m.Role = r.I32()
	}
	for id, d := range [...]*Decree{4: &m.Prepared, 5: &m.Committed, 6: &m.Durable} {
		if d != nil && r.nextFieldIs(TI64, int16(id)) {
			*d = Decree(r.I64())
		}
	}
	if r.nextFieldIs(TString, 7) {
		m.DiskTag = r.text()
	}
	if r.nextFieldIs(TString, 8) {
		m.Failure = r.text()
	}
}

func (l *ReplicaLoad) read(r *Reader) {
	if r.nextFieldIs(TStruct, 1) {
		l.GPID = GPIDFromThrift(r.I64())
	}
	if r.nextFieldIs(TString, 2) {
		l.DiskTag = r.text()
	}
	for i, n := range [...]*int64{&l.Bytes, &l.ReadsPerSec, &l.WritesPerSec, &l.ReadBytesPerS, &l.WriteBytesPerS} {
		if r.nextFieldIs(TI64, int16(3+i)) {
			*n = r.I64()
		}
	}
	if r.nextFieldIs(TI32, 8) {
		l.ManualCompact = r.I32()
	}
	for i, n := range [...]*int64{&l.ManualCompactEnded, &l.ReadP50, &l.ReadP99, &l.WriteP50, &l.WriteP99} {
		if r.nextFieldIs(TI64, int16(9+i)) {
			*n = r.I64()
		}
	}
	if r.nextFieldIs(TI64, 15) {
		l.UnflushedBytes = r.I64()
	}
}

// appendByPartition encodes a map that has a number for most partitions of a large table, which is
// many times faster without reflection and sorting. ok is false for all other maps.
func appendByPartition(dst []byte, v reflect.Value) (_ []byte, ok bool) {
	const few = 64
	if v.Len() < few || !v.CanInterface() {
		return dst, false
	}
	switch m := v.Interface().(type) {
	case map[int32]int32:
		return appendDense(dst, m, AppendI32)
	case map[int32]int64:
		return appendDense(dst, m, AppendI64)
	}
	return dst, false
}

// appendDense iterates over all possible keys in order, unless the map is too sparse for that.
func appendDense[V any](dst []byte, m map[int32]V, value func([]byte, V) []byte) (_ []byte, ok bool) {
	const sparsest = 16
	left := len(m)
	for k := int32(0); left > 0 && int(k) < sparsest*len(m); k++ {
		if v, has := m[k]; has {
			dst = value(AppendI32(dst, k), v)
			left--
		}
	}
	return dst, left == 0
}
