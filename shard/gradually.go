package shard

import "time"

// What a shard does for all its replicas, once a second or ten times, takes 2 to 50 us each, for no
// cache holds their memory: for a thousand of them 20 ms and more, in which no request is served.
// So it is done for some of them at a time, with a pause for everything else.
const gradualPause = time.Millisecond

// gradualTurn is for how long it goes on before a pause. To wake an idle loop costs more than
// warmAhead replicas at rest do.
const gradualTurn = 200 * time.Microsecond

// everyPartition appends the partitions to list, for gradually.
func (sh *Shard) everyPartition(list []*partition) []*partition {
	for _, p := range sh.partitions {
		list = append(list, p)
	}
	return list
}

// gradually calls do for every partition of the list, which is not to be changed meanwhile, and then then. Those that were closed meanwhile
// are among them.
func (sh *Shard) gradually(list []*partition, do func(*partition), then func()) {
	for began := sh.loop.ReadClock(); len(list) > 0; {
		some := list[:min(warmAhead, len(list))]
		if sh.cold() {
			for _, p := range some {
				sh.warm.add(p)
			}
			sh.warm.fetch()
		}
		for _, p := range some {
			do(p)
		}
		if rest := list[len(some):]; len(rest) > 0 && sh.loop.ReadClock()-began >= int64(gradualTurn) {
			sh.loop.After(gradualPause, func() { sh.gradually(rest, do, then) })
			return
		}
		list = list[len(some):]
	}
	then()
}
