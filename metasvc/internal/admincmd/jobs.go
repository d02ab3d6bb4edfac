package admincmd

import (
	"fmt"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/inspect"
	"pegasus/netcore/proto"
)

// Commands for jobs and nodes; docs/operate/jobs.md describes them.
var jobCommands = []command{
	asking("jobs", seeing, "List the jobs, newest first", "", func(*Commands, []string) (any, error) { return &core.JobsRequest{}, nil }, jobList),
	asking("job", seeing, "Show a job", "<id>", withID("a job ID", func(id int64) any { return &core.JobsRequest{ID: id} }), OneJob),
	control("pause", "Pause a job"),
	control("resume", "Resume a paused job"),
	control("cancel", "Cancel a job; what it has already moved stays where it is"),
	start("drain", "node.drain", "Move primaries off a node and take it out of its replica groups before a restart"),
	start("decommission", "node.decommission", "Copy all replicas of a node to other nodes before it is removed for good"),
	asking("node.list", seeing, "List the replica servers with their modes and zones", "", func(*Commands, []string) (any, error) { return &core.NodesRequest{}, nil }, nodeList),
	asking("node.return", changing, "Return a drained or decommissioned node to service", "<host:port>",
		withNode(func(node string) any { return &core.ReturnRequest{Node: node} }), JustDone),
	asking("node.remove", changing, "Remove a dead node from the list of nodes", "<host:port>",
		withNode(func(node string) any { return &core.RemoveRequest{Node: node} }), JustDone),
	asking("upgrade", changing, "Take the replica servers out of service one after the other, to be restarted with a version", "[version]",
		withOption(func(version string) any { return &core.StartRequest{Kind: "upgrade", Version: version} }), OneJob),
	asking("balance", changing, "Move replicas until they are spread evenly across the nodes", "[table]",
		withOption(func(table string) any { return &core.StartRequest{Kind: "balance", Table: table} }), OneJob),
	asking("check_replicas", changing, "Verify the files of a table, compare its replicas, and rebuild damaged ones", "<table>",
		withOne("the table", func(table string) any { return &core.StartRequest{Kind: "check_replicas", Table: table} }), OneJob),
	asking("check_keys", changing, "Find Redis keys whose heads, elements and indexes disagree, and optionally repair them", "[table [repair]]",
		keyCheck, OneJob),
}

func keyCheck(_ *Commands, args []string) (any, error) {
	r := &core.StartRequest{Kind: "check_keys", Repair: len(args) == 2 && args[1] == "repair"}
	if len(args) > 1 && !r.Repair {
		return nil, fmt.Errorf("%w: want a table, which repair may follow", errArguments)
	}
	if len(args) > 0 {
		r.Table = args[0]
	}
	return r, nil
}

func control(action, help string) command {
	return asking("job."+action, changing, help, "<id>", withID("a job ID", func(id int64) any { return &core.JobRequest{ID: id, Action: action} }), OneJob)
}

func start(kind, name, help string) command {
	return asking(name, changing, help, "<host:port>", withNode(func(node string) any { return &core.StartRequest{Kind: kind, Node: node} }), OneJob)
}

// jobsText and jobText are the shapes of the answers.
type jobsText struct {
	Error string      `json:"error"`
	Jobs  []proto.Job `json:"jobs"`
}

type jobText struct {
	Error string    `json:"error"`
	Job   proto.Job `json:"job"`
}

func jobList(r *core.AdminResponse) any {
	if r.Jobs == nil {
		r.Jobs = []proto.Job{}
	}
	return jobsText{"ok", r.Jobs}
}

func OneJob(r *core.AdminResponse) any {
	if len(r.Jobs) != 1 {
		return map[string]string{"error": fmt.Sprintf("%d jobs", len(r.Jobs))}
	}
	return jobText{"ok", r.Jobs[0]}
}

func nodeList(r *core.AdminResponse) any {
	if r.Nodes == nil {
		r.Nodes = []inspect.NodeView{}
	}
	return map[string]any{"error": "ok", "nodes": r.Nodes}
}
