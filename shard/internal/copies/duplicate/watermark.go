package duplicate

import (
	"bytes"
	"encoding/binary"
	"strconv"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// A receiver that was restored from a snapshot lacks writes that it has confirmed. To detect that,
// each sending partition keeps a watermark in every partition that it sends to: a tombstone whose
// timestamp advances in the same mutation as the writes. It is part of the data, so it goes back
// with the data, and as a tombstone it is invisible to clients and harmless to earlier releases.
// The sender names the timestamp that it expects, and the receiver refuses if it has less.

// watermarkPrefix starts the hash key of every watermark.
const watermarkPrefix = "\x00\xffpegasus.watermark\x00"

// IsWatermark reports whether a raw key is that of a watermark.
func IsWatermark(key []byte) bool {
	hash, _, _ := engine.SplitKey(key)
	return bytes.HasPrefix(hash, []byte(watermarkPrefix))
}

// layout determines the keys of the watermarks of one sending partition.
type layout struct {
	stream                   int64
	source, sources, targets int32
}

func layoutOf(r *proto.DuplicationReceipt) layout {
	return layout{r.Stream, r.Source, r.Sources, r.Targets}
}

// keys returns one raw key for each target partition that can get records of the source partition.
func (l layout) keys() []string {
	step := l.targets
	for rest := l.sources; rest > 0; {
		step, rest = rest, step%rest
	}
	if l.targets <= 0 {
		return nil
	}
	prefix := binary.BigEndian.AppendUint64([]byte(watermarkPrefix), uint64(l.stream))
	prefix = binary.BigEndian.AppendUint32(prefix, uint32(l.source))
	keys := make([]string, l.targets/step)
	var hashKey, key []byte
	for nonce, missing := int64(0), len(keys); missing > 0; nonce++ {
		hashKey = strconv.AppendInt(append(hashKey[:0], prefix...), nonce, 36)
		key = engine.AppendKey(key[:0], hashKey, nil)
		target := int32(proto.RawKeyHash(key) % uint64(l.targets))
		if target%step == l.source%step && keys[target/step] == "" {
			keys[target/step] = string(key)
			missing--
		}
	}
	return keys
}

// keyCache avoids searching for the keys in every round.
type keyCache struct {
	layout layout
	keys   []string
}

func (c *keyCache) of(l layout) []string {
	if c.layout != l {
		c.layout, c.keys = l, l.keys()
	}
	return c.keys
}
