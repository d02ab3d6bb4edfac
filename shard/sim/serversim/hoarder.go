package serversim

import (
	"strings"
	"time"
)

// startHoarder adds a client that holds memory in idle connections during the storm, and moves it
// among users and tables. The checker rest finds any byte that stays with an owner.
func startHoarder(w *world) {
	if w.limits.MaxMemory == 0 {
		return
	}
	w.spawn(&w.troublemakers, func(r random) {
		for w.phase == storming && w.Failure == nil {
			text, server := strings.Repeat("h", r.IntN(w.limits.MaxMemory/8)), pick(r, w.cluster.Replicas...)
			commands := [][]string{{"auth", reader, password}, {"hello", "3"}, {"subscribe", text}}
			for range 4 {
				commands = append(commands, pick(r, []string{"select", "hoard"}, []string{"auth", writer, password}, []string{"watch", text}))
			}
			commands = append(commands, pick(r, []string{"multi"}, []string{"blpop", text + "h", "0"}, []string{"reset"}), []string{"echo", text})
			idle := r.between(10*time.Millisecond, time.Second)
			w.wait(func() {
				conn, err := w.cluster.DialRedis(server.RedisAddress())
				if err == nil {
					time.AfterFunc(idle, func() { _ = conn.Close() })
					_ = conn.Send(commands...) // any of them may be refused
				}
				time.Sleep(idle)
			})
			w.Counts["hoards"]++
		}
	})
}
