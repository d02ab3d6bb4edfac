package conf

import "testing"

func TestLimitOfRedisWritesFollowsTheOtherLimits(t *testing.T) {
	for limits, want := range map[string][2]Size{
		``:                         {MiB, 64 * MiB},
		`max_write = "1MiB"`:       {MiB, MiB},
		`max_write = "4MiB"`:       {4 * MiB, 4 * MiB},
		`max_redis_write = "8MiB"`: {MiB, 8 * MiB},
		`max_frame = "16MiB"`:      {MiB, 15 * MiB},
		`max_inbound = "64MiB"`:    {MiB, 63 * MiB},
		"max_write = \"2MiB\"\nmax_redis_write = \"64MiB\"": {2 * MiB, 64 * MiB},
	} {
		c, err := LoadReplica(write(t, "[limits]\n"+limits))
		if err != nil {
			t.Errorf("%s: %v", limits, err)
		} else if got := [2]Size{c.Limits.MaxWrite, c.Limits.MaxRedisWrite}; got != want {
			t.Errorf("%s: native and Redis writes may have %v, want %v", limits, got, want)
		}
	}
}
