package monitor

import (
	"cmp"
	"slices"

	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
)

// queuesOf returns the queues that a node has reported, the busiest first, without those of dropped
// tables.
func (w *Watcher) queuesOf(id proto.NodeID) []console.TableQueue {
	list, st := []console.TableQueue{}, w.s.Core.State()
	if status := w.status[id]; status != nil {
		for i := range status.Queues {
			q := &status.Queues[i]
			if a := st.App(q.AppID); a != nil && a.Info.Status == proto.AppAvailable {
				list = append(list, console.TableQueue{Table: a.Info.AppName, Node: st.NodeName(id), Queue: queueOf(q)})
			}
		}
	}
	return busiestFirst(list)
}

// queuesOfTable returns the queues of a table on all nodes, the busiest first.
func (w *Watcher) queuesOfTable(t *console.Table) []console.TableQueue {
	list := []console.TableQueue{}
	for id, status := range w.status {
		if i := slices.IndexFunc(status.Queues, func(q proto.TableQueue) bool { return q.AppID == t.ID }); i >= 0 {
			list = append(list, console.TableQueue{Table: t.Name, Node: w.s.Core.State().NodeName(id), Queue: queueOf(&status.Queues[i])})
		}
	}
	return busiestFirst(list)
}

// addQueues adds the queues of a node to the sums by table ID.
func (w *Watcher) addQueues(sums map[int32]console.Queue, id proto.NodeID) {
	if status := w.status[id]; status != nil {
		for i := range status.Queues {
			q := &status.Queues[i]
			sums[q.AppID] = sums[q.AppID].Plus(queueOf(q))
		}
	}
}

func queueOf(q *proto.TableQueue) console.Queue {
	return console.Queue{Delay: q.Delay, Queued: q.Queued, Shed: q.ShedPerSec, BusyPercent: q.BusyPercent}
}

func busiestFirst(list []console.TableQueue) []console.TableQueue {
	slices.SortFunc(list, func(a, b console.TableQueue) int {
		return cmp.Or(cmp.Compare(b.Queue.BusyPercent, a.Queue.BusyPercent), cmp.Compare(a.Table, b.Table), cmp.Compare(a.Node, b.Node))
	})
	return list
}
