package duplicate

import (
	"fmt"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"pegasus/netcore/proto"
)

// Requests between clusters of this system are compressed once the receiver's responses announce
// support. Apache Pegasus would read a compressed request as one without entries.

// maxPacked limits the decompressed size of a request.
const maxPacked = 66 << 20

var codec = sync.OnceValues(func() (*zstd.Encoder, *zstd.Decoder) {
	// Only contradictory options cause these errors.
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		panic(err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxPacked), zstd.WithDecoderConcurrency(1))
	if err != nil {
		panic(err)
	}
	return enc, dec
})

// WarmCodec creates the codec before its first use, for a simulation.
func WarmCodec() { pack(&proto.DuplicateRequest{Entries: proto.List{Raw: []byte{0}}}) }

// pack compresses the entries of a request.
func pack(m *proto.DuplicateRequest) {
	enc, _ := codec()
	m.Packed, m.Count = enc.EncodeAll(m.Entries.Raw, nil), int32(m.Entries.N)
}

// Unpack returns the guard of a DUPLICATE, nil if it has none, and its arguments as Apache Pegasus
// sends them: uncompressed, and with the new watermark as the last entry. The arguments are nil if
// the request only asks for its guard to be checked.
func Unpack(args []byte) ([]byte, *proto.DuplicateGuard, error) {
	var m proto.DuplicateRequest
	if err := m.DecodeArgs(args); err != nil || len(m.Packed)+len(m.Guard) == 0 {
		return args, nil, err
	}
	entries := proto.List{N: m.Entries.N, Raw: slices.Clip(m.Entries.Raw)}
	if len(m.Packed) > 0 {
		_, dec := codec()
		raw, err := dec.DecodeAll(m.Packed, nil)
		if err != nil {
			return nil, nil, fmt.Errorf("compressed writes: %w", err)
		}
		entries = proto.List{N: int(m.Count), Raw: raw}
	}
	var guard *proto.DuplicateGuard
	if len(m.Guard) > 0 {
		guard = new(proto.DuplicateGuard)
		if err := proto.Unmarshal(m.Guard, guard); err != nil {
			return nil, nil, fmt.Errorf("guard: %w", err)
		}
		if guard.Key != "" && !IsWatermark([]byte(guard.Key)) || guard.Key == "" && (guard.Expect != 0 || guard.Mark != 0) {
			return nil, nil, fmt.Errorf("guard: %q is not the key of a watermark", guard.Key)
		}
		if guard.Mark != 0 {
			entries.AddDuplicateEntry(&proto.DuplicateEntry{
				Timestamp: guard.Mark, ClusterID: uint8(guard.Origin), Code: proto.CodeRemove, Args: proto.AppendBlobArg(nil, []byte(guard.Key)),
			})
		}
		if entries.N == 0 {
			return nil, guard, nil
		}
	}
	m = proto.DuplicateRequest{Entries: entries, AsksPacked: true}
	return m.AppendArgs(nil), guard, nil
}
