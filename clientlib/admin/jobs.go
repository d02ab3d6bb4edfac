package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

// Job is a long operation of the meta servers.
type Job = proto.Job

// leaderAnswer is the answer to a remote command of the meta leader; which fields it has depends on the command.
type leaderAnswer struct {
	Error   string       `json:"error"`
	Job     Job          `json:"job"`
	Jobs    []Job        `json:"jobs"`
	Members []MetaMember `json:"members"`
	File    string       `json:"file"`
	Nodes   []NodeMode   `json:"nodes"`
	Users   []User       `json:"users"`
	Grants  []Grant      `json:"grants"`

	Security
	Identity Identity `json:"identity"`
	Health   Health   `json:"health"`

	Databases []string `json:"databases"`

	Backups []proto.BackupView     `json:"backups"`
	Cluster *proto.BackedUpCluster `json:"cluster"`
	Check   proto.RestoreCheck     `json:"check"`

	ClusterID int32              `json:"cluster_id"`
	Clusters  map[string]Cluster `json:"clusters"`
	Problem   string             `json:"problem"` // of policies

	ClusterVersion VersionStatus `json:"cluster_version"`
	Lease          int64         `json:"lease"`
}

// failure is an error of a class whose text says enough.
type failure struct {
	class error
	text  string
}

func (f failure) Error() string { return f.text }
func (f failure) Unwrap() error { return f.class }

// errNoLeader is the answer when no meta server of those known leads.
var errNoLeader error = failure{clientlib.ErrRetriable, "admin: no meta server answered as leader"}

// errGarbled is an answer that is no JSON.
var errGarbled error = failure{clientlib.ErrRefused, "admin: no answer from any meta server"}

// refusal is what a remote command answers in place of a result.
func refusal(text string) error { return failure{clientlib.ErrRefused, text} }

// metaCommand runs a remote command whose answer is JSON at one meta server.
func (a Admin) metaCommand(ctx context.Context, address, name string, args ...string) (*leaderAnswer, error) {
	text, err := a.Command(ctx, address, name, args...)
	return parseAnswer(address, name, text, err)
}

// parseAnswer decodes the outcome of a remote command.
func parseAnswer(address, name, text string, err error) (*leaderAnswer, error) {
	if err != nil {
		return nil, fmt.Errorf("meta %s: %w", address, err)
	}
	var answer leaderAnswer
	if err := json.Unmarshal([]byte(text), &answer); err != nil {
		return nil, fmt.Errorf("%w: meta %s answered %q to %s", errGarbled, address, text, name)
	}
	return &answer, nil
}

// Jobs returns the long operations that are under way and those that ended not long ago, the youngest first.
func (a Admin) Jobs(ctx context.Context) ([]Job, error) {
	answer, err := a.leaderQuery(ctx, "jobs")
	if err != nil {
		return nil, err
	}
	return answer.Jobs, nil
}

func (a Admin) job(ctx context.Context, name string, args ...string) (Job, error) {
	answer, err := a.leaderCommand(ctx, name, args...)
	if err != nil {
		return Job{}, err
	}
	return answer.Job, nil
}

// Job returns one long operation.
func (a Admin) Job(ctx context.Context, id int64) (Job, error) {
	answer, err := a.leaderQuery(ctx, "job", strconv.FormatInt(id, 10))
	if err != nil {
		return Job{}, err
	}
	return answer.Job, nil
}

// ControlJob pauses, resumes or cancels a long operation: action is "pause", "resume" or "cancel".
func (a Admin) ControlJob(ctx context.Context, id int64, action string) (Job, error) {
	for {
		job, err := a.job(ctx, "job."+action, strconv.FormatInt(id, 10))
		// A job has finitely many steps, so it cannot overtake the request for ever.
		if err == nil || !strings.Contains(err.Error(), proto.HintJobChanged) {
			return job, err
		}
	}
}

// Drain has a node hand over its primaries and leave its groups where enough members remain.
func (a Admin) Drain(ctx context.Context, node string) (Job, error) {
	return a.job(ctx, "node.drain", node)
}

// Decommission has everything on a node copied to others.
func (a Admin) Decommission(ctx context.Context, node string) (Job, error) {
	return a.job(ctx, "node.decommission", node)
}

// NodeMode is what operators have decided about a replica server.
type NodeMode struct {
	Address string `json:"address"`
	Mode    string `json:"mode"` // InService, or "draining", "drained", "leaving"
}

// InService is the mode of a node that takes replicas.
const InService = "in service"

// NodeModes returns the modes of all replica servers.
func (a Admin) NodeModes(ctx context.Context) ([]NodeMode, error) {
	answer, err := a.leaderQuery(ctx, "node.list")
	if err != nil {
		return nil, err
	}
	return answer.Nodes, nil
}

// Return lets a node take replicas again.
func (a Admin) Return(ctx context.Context, node string) error {
	_, err := a.leaderCommand(ctx, "node.return", node)
	return err
}

// Upgrade takes the replica servers that do not run a version out of service, one after the other,
// to be restarted with it; with an empty version all of them.
func (a Admin) Upgrade(ctx context.Context, version string) (Job, error) {
	if version == "" {
		return a.job(ctx, "upgrade")
	}
	return a.job(ctx, "upgrade", version)
}

// Rebalance moves replicas, of one table or (with an empty name) of all, until nothing is gained any more.
func (a Admin) Rebalance(ctx context.Context, table string) (Job, error) {
	if table == "" {
		return a.job(ctx, "balance")
	}
	return a.job(ctx, "balance", table)
}
