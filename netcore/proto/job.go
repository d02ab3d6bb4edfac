package proto

// Job is a long operation of the meta servers as their remote commands and pages show it, in JSON.
// docs/operate/jobs.md explains the fields.
type Job struct {
	ID      int64    `json:"id"`
	Kind    string   `json:"kind"`
	Status  string   `json:"status"`
	Step    string   `json:"step"`
	Steps   []string `json:"steps"`
	Done    int64    `json:"done"`
	Total   int64    `json:"total"`
	Unit    string   `json:"unit"`
	Waiting string   `json:"waiting"`
	Reason  string   `json:"reason"`
	Node    string   `json:"node"`
	Table   string   `json:"table"`
	Auto    bool     `json:"auto"`
	Started int64    `json:"started"` // Unix seconds, like the two below
	Changed int64    `json:"changed"`
	Ended   int64    `json:"ended"`             // 0 while it has not ended
	Version string   `json:"version,omitempty"` // of an upgrade
	Repair  bool     `json:"repair,omitempty"`  // of a check of keys
}

// IsEnded reports whether the job has reached its final status.
func (j *Job) IsEnded() bool { return j.Ended != 0 }

// HintJobChanged accompanies ErrInvalidState when a job advanced between a request to control it and
// the commit of that request. Nothing was changed, so the request may be repeated.
const HintJobChanged = "the job changed in the meantime"
