package filecmd

import "pegasus/clientlib/internal/shell/cli"

// defaultMaxRedisWrite is the default of limits.max_redis_write.
const defaultMaxRedisWrite = 64 << 20

// ServersMaxWrite returns the replica servers' limit of Redis writes. known is false if it returns
// the default instead, because ask is false or no server has answered.
func ServersMaxWrite(c *cli.Call, ask bool) (bytes int, known bool) {
	if ask {
		for _, name := range []string{"limits.max_redis_write", "limits.max_write"} { // earlier releases have only the second
			if least, _ := leastSize(c, name); least > 0 {
				return least, true
			}
		}
	}
	return defaultMaxRedisWrite, false
}
