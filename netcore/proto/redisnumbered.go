package proto

import "strings"

// EnvRedisNumbered is the table setting that makes a table named dbN the Redis database N. The name
// alone does not, because FLUSHALL would then empty a table that has it by chance.
const EnvRedisNumbered = "redis.numbered"

// RedisNumbered reports whether EnvRedisNumbered is true.
func (a *AppInfo) RedisNumbered() bool { return strings.EqualFold(a.Envs[EnvRedisNumbered], "true") }
