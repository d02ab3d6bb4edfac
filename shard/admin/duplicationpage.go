package admin

import (
	"fmt"
	"strconv"

	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/monitor"
)

// duplicationStatus is the status of a duplication in one partition.
type duplicationStatus struct {
	Duplicating   bool         `json:"duplicating"`
	NotConfirmed  proto.Decree `json:"not_confirmed_mutations_num"`
	NotDuplicated proto.Decree `json:"not_duplicated_mutations_num"`
	FailMode      string       `json:"fail_mode"`
	RemoteTable   string       `json:"remote_app_name"`
}

// duplicationPage lists the duplications of a table by ID and partition, for the primaries here.
func (s *Server) duplicationPage(app string) httpfront.Response {
	id, refusal := appID("appid", app)
	if refusal != nil {
		return *refusal
	}
	answer := make(chan proto.TableSettings, 1)
	s.Loops[0].Post(func() { answer <- s.Loops[0].Settings(id) })
	var table proto.TableSettings
	select {
	case table = <-answer:
	case <-s.Life.Done():
	}
	if len(table.Duplications) == 0 {
		return httpfront.Text(404, fmt.Sprintf("no duplication assigned for app [appid=%d]", id))
	}
	page, primaries := map[string]map[string]duplicationStatus{}, 0
	s.Collector.Look(func(r *monitor.Replica) {
		if r.GPID.App != id || r.Role != monitor.Primary {
			return
		}
		primaries++
		for _, state := range r.Duplications {
			for i := range table.Duplications {
				d := &table.Duplications[i]
				if d.ID != state.ID {
					continue
				}
				key := strconv.Itoa(int(state.ID))
				if page[key] == nil {
					page[key] = map[string]duplicationStatus{}
				}
				left := r.Committed - max(state.Confirmed, 0)
				page[key][r.GPID.String()] = duplicationStatus{!d.Paused, left, left, d.FailMode.String(), d.Table}
			}
		}
	})
	if primaries == 0 {
		return httpfront.Text(404, fmt.Sprintf("no primary for app [appid=%d]", id))
	}
	return jsonPage(page)
}
