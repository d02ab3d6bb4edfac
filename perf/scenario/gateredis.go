package scenario

import (
	"context"
	"fmt"

	"pegasus/perf"
)

// The Redis loads of the gate are pipelined, so that system calls do not hide the cost of a command.
const (
	gateRedisConns    = 16
	gateRedisPipeline = 16
)

// redisGateCases returns a case for each measured Redis command. Its preset is the command's name.
func redisGateCases() (cases []gateCase) {
	for _, command := range perf.RedisCommands {
		name := fmt.Sprintf("Redis %s, %d in flight", command.Name(), gateRedisConns*gateRedisPipeline)
		cases = append(cases, gateCase{name, command.Name(), gateRedisPipeline, 100})
	}
	return cases
}

func (c *gateCase) redisCommand() (perf.RedisCommand, bool) {
	for _, command := range perf.RedisCommands {
		if command.Name() == c.preset {
			return command, true
		}
	}
	return perf.RedisCommand{}, false
}

// measureRedis returns the mean over the Redis ports of all servers, because the two sides may have
// the primary of a key on different servers.
func (c *gateCase) measureRedis(ctx context.Context, o *options, s *served, command perf.RedisCommand, fill bool) (mean perf.RedisFigures, err error) {
	load := perf.RedisLoad{Command: command, Conns: gateRedisConns, Pipeline: c.depth, Records: int(o.gateRecords), ValueSize: c.valueLen}
	target := perf.RedisTarget{Address: s.redis[0], Processes: s.watch}
	if fill {
		if err := target.Fill(ctx, load); err != nil {
			return mean, err
		}
	}
	ports := float64(len(s.redis))
	ops := int(o.config.Ops) / len(s.redis)
	if o.config.Ops == 0 {
		perSec, err := calibrate(ctx, target, load, o.config.Duration/16)
		if err != nil {
			return mean, err
		}
		ops = max(int(perSec*o.config.Duration.Seconds()/ports), calibrationOps)
	}
	for _, target.Address = range s.redis {
		f, err := target.Measure(ctx, load, ops)
		if err != nil {
			return mean, err
		}
		mean.ServerUSPerOp += f.ServerUSPerOp / ports
		mean.PerSec += f.PerSec / ports
	}
	return mean, nil
}
