package fromredis

import (
	"strconv"
	"time"

	"pegasus/clientlib/internal/wholekey"
)

type command = wholekey.Command

func words(all ...any) command { return wholekey.Words(all...) }

// isExpired reports whether an expiry in Unix milliseconds has passed.
func isExpired(expires int64) bool { return expires != 0 && expires <= time.Now().UnixMilli() }

func number(text []byte) int64 {
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n
}
