package testcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"sync"

	"pegasus/conf/onebox"
)

// Failover is a change of a partition's members that was made because a member did not respond.
type Failover struct {
	Primary string // name of the server that continued as primary
	Failed  string // name of the removed member, or its address if it has no name
	Record  string // the log line
}

// failoverRecord matches the line that a primary logs, as text, as JSON or in a simulation. Logs are
// used because, unlike counters, they outlast the restarts of a test.
var failoverRecord = regexp.MustCompile(`(?m)^.*failover: the partition continues.*(?:"member": ?"|\bmember:)([^"\s]*[^"\s\]]).*$`)

// failoverAudit counts failovers, and knows the servers for which the test has planned them.
type failoverAudit struct {
	nodes  []*onebox.Node
	offset map[string]int64 // by server name: the size of its log before this cluster's start
	log    func(*onebox.Node) ([]byte, error)

	planned sync.Map // server names
}

func newFailoverAudit(nodes []*onebox.Node) *failoverAudit {
	a := &failoverAudit{nodes: nodes, offset: map[string]int64{}}
	a.log = func(n *onebox.Node) ([]byte, error) { return os.ReadFile(n.Log()) }
	for _, n := range nodes {
		if info, err := os.Stat(n.Log()); err == nil {
			a.offset[n.Name] = info.Size()
		}
	}
	return a
}

func (a *failoverAudit) plan(names []string) {
	for _, name := range names {
		a.planned.Store(name, true)
	}
}

// isPlanned also accepts a faulty primary: a server that was paused or cut off suspects the others.
func (a *failoverAudit) isPlanned(f Failover) bool {
	_, failed := a.planned.Load(f.Failed)
	_, primary := a.planned.Load(f.Primary)
	return failed || primary
}

func (a *failoverAudit) read() (found []Failover, err error) {
	for _, n := range a.nodes {
		if n.Kind != onebox.Replica {
			continue
		}
		log, err := a.log(n)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a test may remove a server's directory
			return nil, err
		}
		for _, match := range failoverRecord.FindAllSubmatch(log[min(a.offset[n.Name], int64(len(log))):], -1) {
			found = append(found, Failover{Primary: n.Name, Failed: a.name(string(match[1])), Record: string(match[0])})
		}
	}
	return found, nil
}

func (a *failoverAudit) name(address string) string {
	for _, n := range a.nodes {
		if n.Address == address {
			return n.Name
		}
	}
	return address
}

// Failovers returns the failovers since Start, planned or not: one for each partition and member.
func (c *Cluster) Failovers() []Failover {
	c.t.Helper()
	found, err := c.audit.read()
	c.Must(err)
	return found
}

func (c *Cluster) rejectUnplannedFailovers() {
	var lines []string
	for _, f := range c.Failovers() {
		if !c.audit.isPlanned(f) {
			lines = append(lines, fmt.Sprintf("%s removed %s: %s", f.Primary, f.Failed, f.Record))
		}
	}
	if len(lines) > 0 {
		c.t.Errorf("%d unplanned failovers:\n%s", len(lines), strings.Join(lines, "\n"))
	}
}
