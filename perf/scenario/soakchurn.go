package scenario

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"pegasus/perf"
)

// Beside its gets and puts, the soak has churn: Redis loads that write all the time, while their
// live data stays the same. They have a table of their own, so that its disk use can be judged.

const (
	churnTable    = "churn"
	churnDatabase = 1 // benchTable is 0
	churnWorkers  = 48

	sessionRate, sessionSize = 250, 4096
	// sessionLives is how many lifetimes of a session make a run: two minutes each in half an hour.
	sessionLives = 15

	jobRate, jobSize = 100, 100
	jobQueue         = "queue"
	jobBacklog       = 100 // jobs that wait in the queue
)

// churn holds the open loads.
type churn struct{ sessions, jobs perf.Config }

// newChurn prepares the keys of the job queue. The loads have the duration and warm-up of c.
func newChurn(s *session, ports []string, c perf.Config) churn {
	open := func(rate float64, valueSize int, commands ...[]string) perf.Config {
		load := perf.Config{Conns: 1, Depth: churnWorkers, Rate: rate, Work: perf.Jobs(1), Warmup: c.Warmup, Duration: c.Duration, Seed: c.Seed}
		load.Work.ValueSize = valueSize
		load.Driver = &perf.RedisPool{
			Addresses: ports, Database: fmt.Sprint(churnDatabase), Command: commands[0], Then: commands[1:], Timeout: time.Minute,
		}
		return load
	}
	redis := perf.RedisTarget{Address: ports[0], Database: churnDatabase}
	_, err := redis.Do(s.ctx, "LPUSH "+jobQueue+strings.Repeat(" waiting", jobBacklog))
	s.check(err)
	start, finish := [][]string{{"LPUSH", jobQueue, perf.RedisValue}, {"RPOP", jobQueue}}, [][]string{}
	for _, set := range perf.JobSets {
		s.check(set.Age(s.ctx, redis, set.Key(), 0))
		add, remove := set.Job(set.Key())
		start, finish = append(start, add), append(finish, remove)
	}
	life := max(c.Duration/sessionLives, time.Second)
	return churn{
		sessions: open(sessionRate, sessionSize, []string{"SET", "session:" + perf.RedisKey, perf.RedisValue, "PX", fmt.Sprint(life.Milliseconds())}),
		jobs:     open(jobRate, jobSize, append(start, finish...)...),
	}
}

// during returns a Config.During that runs both loads.
func (c churn) during(s *session) func(context.Context) error {
	return func(ctx context.Context) error {
		ended := make(chan error)
		go func() { ended <- s.background(c.sessions, sessionRate)(ctx) }()
		return errors.Join(s.background(c.jobs, jobRate)(ctx), <-ended)
	}
}

// intervalsOf starts a load, and returns its report for each of the soak's intervals. The channel
// is closed when the load has ended.
func intervalsOf(s *session, c perf.Config) <-chan *perf.Report {
	return intervalsBy(s, func(each func(*perf.Report) error) error { return perf.RunIntervals(s.ctx, c, soakIntervals, each) })
}

func intervalsBy(s *session, run func(each func(*perf.Report) error) error) <-chan *perf.Report {
	reports := make(chan *perf.Report, soakIntervals)
	go func() {
		defer close(reports)
		s.check(run(func(r *perf.Report) error {
			reports <- r
			return nil
		}))
	}()
	return reports
}
