package filecmd

import "pegasus/clientlib/internal/shell/cli"

// defaultMaxRedisWrite is the default of limits.max_redis_write.
const defaultMaxRedisWrite = 64 << 20

// maxRedisWrite returns a function for transfer.Import.MaxRedisWrite. given is the value of
// --max_write, which applies to Redis keys too, as the servers' setting does.
func maxRedisWrite(c *cli.Call, given string) func() int {
	if given != "" {
		return nil
	}
	return func() int {
		least, _ := leastSize(c, "limits.max_redis_write") // 0 leaves limits.max_write in force
		return least
	}
}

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
