package proto

import (
	"bytes"
	"slices"
	"testing"
)

// A primary skips the guards of internal commands by SoleCommand, so it must never see less than
// DecodeArgs.
func TestSoleCommandAgreesWithDecodeArgs(t *testing.T) {
	check := func(args []byte) (sole []byte) {
		var r RedisRequest
		sole = SoleCommand(args)
		if sole != nil && (r.DecodeArgs(args) != nil || !bytes.Equal(r.Commands, sole) || r.Together) {
			t.Fatalf("%q has the command %q, and is %+v", args, sole, r)
		}
		return sole
	}
	for _, tc := range []struct {
		RedisRequest
		common bool
	}{
		{RedisRequest{}, true},
		{RedisRequest{V3: true}, true},
		{RedisRequest{V3: true, Connection: 7}, true},
		{RedisRequest{Together: true, Connection: 7}, false},
		{RedisRequest{Answers: []byte("a")}, false},
		{RedisRequest{CrossTag: true}, false},
	} {
		tc.HashKey, tc.Commands = []byte("h"), []byte("command")
		args := tc.AppendArgs(nil)
		if (check(args) != nil) != tc.common {
			t.Errorf("%+v is recognized: %v", tc.RedisRequest, !tc.common)
		}
		for i := range args {
			check(args[:i])
			for b := range 256 {
				check(slices.Concat(args[:i], []byte{byte(b)}, args[i+1:]))
			}
		}
	}
}
