package console

// Duplications is GET /api/v1/duplications.
type Duplications struct {
	Duplications []TableDuplication `json:"duplications"`
}

// TableDuplication is a duplication with the name of its table in this cluster.
type TableDuplication struct {
	Source string `json:"source"`
	Duplication
}

// Access is GET /api/v1/access: the users and grants, without password keys.
type Access struct {
	Login string `json:"login"` // login.mode
	// Administrators have every permission by the configuration, without a grant.
	Administrators []string `json:"administrators"`
	// Ranger reports that policies of Apache Ranger decide in place of the grants.
	Ranger bool    `json:"ranger"`
	Users  []User  `json:"users"`
	Grants []Grant `json:"grants"`
}

// User is a user who has a password or is in a group.
type User struct {
	Name     string   `json:"name"`
	Groups   []string `json:"groups"`
	Password bool     `json:"password"`
}

// Grant gives rights to a user, a @group or *, on a table, a prefix* or @cluster.
type Grant struct {
	To     string   `json:"to"`
	On     string   `json:"on"`
	Rights []string `json:"rights"`
}

// Records is GET /api/v1/records: a page of records, or a part of one value.
type Records struct {
	// Type is "records" for hash keys and sort keys, "keys" for a list of Redis keys, the type of a
	// Redis key, or "none" if the key or element does not exist.
	Type string `json:"type"`
	// Length counts the elements of a Redis key; 0 if it is not known.
	Length  int64    `json:"length,omitempty"`
	Expires int64    `json:"expires,omitempty"` // Unix milliseconds
	Rows    []Record `json:"rows"`
	// Value is a part of a string or of one element, in place of Rows.
	Value *Bytes `json:"value,omitempty"`
	// Next is the parameter cursor for the following page; "" on the last one.
	Next string `json:"next,omitempty"`
}

// Record is a record, a Redis key in a list of keys, or an element of a Redis key.
type Record struct {
	Key   *Bytes `json:"key,omitempty"`  // the hash key or Redis key, in a listing of the table
	Name  *Bytes `json:"name,omitempty"` // a sort key or field
	Value *Bytes `json:"value,omitempty"`
	// Label is the type of a listed key, a list index, a score or the ID of a stream entry.
	Label   string `json:"label,omitempty"`
	Expires int64  `json:"expires,omitempty"` // Unix milliseconds
}

// Bytes is a part of a key or value, as text with the shell's escapes.
type Bytes struct {
	Text string `json:"text"`
	From int    `json:"from"` // Text stands for the bytes [From, To) of Size
	To   int    `json:"to"`
	Size int    `json:"size"`
	// Ref is the parameter key that opens a Key, or the parameter element that opens a Value.
	Ref string `json:"ref"`
}

// History is GET /api/v1/history and /api/v1/table/history?name=NAME: the last hour, oldest first.
type History struct {
	Step        int64       `json:"step"`         // the length of a period in seconds
	LeaderSince int64       `json:"leader_since"` // Unix seconds; what earlier leaders recorded is missing
	Omitted     bool        `json:"omitted"`      // too many other tables have a history
	Points      []Point     `json:"points"`
	Failovers   []Failovers `json:"failovers"`
}

// Point is one period. Rates are per second; latencies are in microseconds, 0 without requests.
type Point struct {
	At       int64   `json:"at"`       // its start in Unix seconds
	Servers  int     `json:"servers"`  // how many replica servers reported it
	Expected int     `json:"expected"` // how many should have
	Reads    float32 `json:"reads"`
	Writes   float32 `json:"writes"`
	Errors   float32 `json:"errors"`
	Bytes    int64   `json:"bytes"` // of all replicas
	ReadP50  int64   `json:"read_p50"`
	ReadP99  int64   `json:"read_p99"`
	WriteP50 int64   `json:"write_p50"`
	WriteP99 int64   `json:"write_p99"`
}

// Failovers counts the partitions whose primary failed and was replaced in a period.
type Failovers struct {
	At         int64 `json:"at"` // as in Point
	Partitions int32 `json:"partitions"`
}
