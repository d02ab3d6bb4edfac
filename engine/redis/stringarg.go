package redis

import (
	"encoding/binary"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
)

// preciseMark follows the key in the argument of a GET from the Redis port. It is a Thrift field
// that other readers of the argument ignore.
const preciseMark = "\x02\x52\x45\x01\x00"

// AppendStringArg appends the argument of a GET for the string under a key. The GET may miss a
// string that is about to expire (see Uncertain), so a miss must be confirmed by a Redis command.
func AppendStringArg(dst, hash, name []byte) []byte {
	dst = proto.AppendBlobArg(dst, nil)
	start := len(dst) - 1 // the key and the mark replace the stop byte
	dst = keystore.AppendStringKey(dst[:start], hash, name)
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return append(dst, preciseMark...)
}

// IsStringArg reports whether the argument of a GET for a raw key is from AppendStringArg.
func IsStringArg(args, raw []byte) bool {
	const framing = 3 + 4 // field header and length
	return len(args) == framing+len(raw)+len(preciseMark) && string(args[framing+len(raw):]) == preciseMark
}

// StringArg decodes the hash key and the Redis key from the result of AppendStringArg.
func StringArg(args []byte) (hash, name []byte) {
	raw, err := proto.DecodeBlobArg(args)
	if err != nil {
		return nil, nil
	}
	hash, sort, _ := engine.SplitKey(raw)
	return hash, keystore.NameOfRecord(hash, sort)
}
