package clustercmd

import (
	"context"
	"encoding/json"
	"net/url"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
)

// Compact listings take sizes and traffic from the console's API, so that both show the same.

// Load is the size and traffic of a table, partition or node.
type Load struct {
	Bytes   float64
	Traffic struct{ Reads, Writes float64 }
	// Measured is false or 0 until a server has reported.
	Measured any
}

// LoadColumns are the headings of Load.Cells.
var LoadColumns = []string{"size", "reads/s", "writes/s"}

func (l Load) known() bool { return l.Measured != nil && l.Measured != false && l.Measured != 0.0 }

func (l Load) size() any { return l.Cells()[0] }

// Cells returns the values of LoadColumns.
func (l Load) Cells() []any {
	if !l.known() {
		return make([]any, len(LoadColumns))
	}
	return []any{report.Bytes(l.Bytes), report.Count(l.Traffic.Reads), report.Count(l.Traffic.Writes)}
}

type nodeOverview struct {
	Load
	Address, Zone       string
	Primaries, Replicas int
	Disks               []struct {
		AvailableMB float64 `json:"available_mb"`
	}
}

// Overview is a part of the console's overview. It is empty if the meta servers have no console or
// the user may not read it, and listings then show dashes.
type Overview struct {
	Nodes  []nodeOverview
	Tables []struct {
		Load
		ID int32
	}
}

// ReadOverview asks the meta leader for the overview.
func ReadOverview(c *cli.Call) (o Overview) {
	readConsole(c, "/api/v1/overview", nil, &o)
	return o
}

// Table returns the load of a table.
func (o Overview) Table(id int32) Load {
	for _, t := range o.Tables {
		if t.ID == id {
			return t.Load
		}
	}
	return Load{}
}

// readPartitionLoads returns the loads of a table's partitions, by index.
func readPartitionLoads(c *cli.Call, table string) map[int]Load {
	var page struct {
		List []struct {
			Load
			Index int
		}
	}
	readConsole(c, "/api/v1/table", url.Values{"name": {table}}, &page)
	loads := map[int]Load{}
	for _, p := range page.List {
		loads[p.Index] = p.Load
	}
	return loads
}

// readConsole decodes a page of the console's API, or leaves its target as it is.
func readConsole(c *cli.Call, path string, query url.Values, into any) {
	ctx, cancel := context.WithTimeout(c.Ctx, detailTime)
	defer cancel()
	leader, err := c.Client.MetaLeader(ctx)
	if err != nil {
		return
	}
	if body, err := NewWeb(c).fetch(ctx, leader, path, query); err == nil {
		_ = json.Unmarshal(body, into) // fields that do not decode stay unknown
	}
}
