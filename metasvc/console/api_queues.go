package console

// Queue describes the requests that waited for their turn in the last five seconds.
type Queue struct {
	Delay       int64 `json:"delay"` // the mean in microseconds, of the worst table or node
	Queued      int64 `json:"queued"`
	Shed        int64 `json:"shed"`         // per second, rounded up
	BusyPercent int64 `json:"busy_percent"` // time used; 100 is one thread
}

// Plus combines the queues of several tables or nodes.
func (q Queue) Plus(o Queue) Queue {
	return Queue{max(q.Delay, o.Delay), q.Queued + o.Queued, q.Shed + o.Shed, q.BusyPercent + o.BusyPercent}
}

// TableQueue is the Queue of one table on one node.
type TableQueue struct {
	Table string `json:"table"`
	Node  string `json:"node"`
	Queue Queue  `json:"queue"`
}
