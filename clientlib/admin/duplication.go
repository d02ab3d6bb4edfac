package admin

import (
	"context"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/proto"
)

// AddDuplication starts replicating a table to another cluster.
func (a Admin) AddDuplication(ctx context.Context, r *proto.DuplicationAddRequest) (*proto.DuplicationAddResponse, error) {
	return meta[proto.DuplicationAddResponse](ctx, a, proto.CodeCMAddDuplication, r)
}

// SetDuplication pauses, resumes or removes a duplication.
func (a Admin) SetDuplication(ctx context.Context, table string, id int32, status proto.DuplicationStatus) error {
	r := &proto.DuplicationModifyRequest{AppName: table, DupID: id, Status: &status}
	_, err := meta[proto.DuplicationModifyResponse](ctx, a, proto.CodeCMModifyDuplication, r)
	return err
}

// SetDuplicationFailMode sets how a duplication handles an unreadable log.
func (a Admin) SetDuplicationFailMode(ctx context.Context, table string, id int32, mode proto.DuplicationFailMode) error {
	r := &proto.DuplicationModifyRequest{AppName: table, DupID: id, FailMode: &mode}
	_, err := meta[proto.DuplicationModifyResponse](ctx, a, proto.CodeCMModifyDuplication, r)
	return err
}

// Duplications returns the duplications of a table, with the status that their primaries report.
func (a Admin) Duplications(ctx context.Context, table string) ([]proto.DuplicationEntry, error) {
	details := true
	r := &proto.DuplicationQueryRequest{AppName: table, Details: &details}
	resp, err := meta[proto.DuplicationQueryResponse](ctx, a, proto.CodeCMQueryDuplication, r)
	return resp.EntryList, err
}

// AllDuplications returns the duplications of the tables whose names match.
func (a Admin) AllDuplications(ctx context.Context, pattern string, how proto.PatternMatchType) (map[string]proto.DuplicationAppState, error) {
	details := true
	r := &proto.DuplicationListRequest{AppNamePattern: pattern, MatchType: how, Details: &details}
	resp, err := meta[proto.DuplicationListResponse](ctx, a, proto.CodeCMListDuplication, r)
	return resp.AppStates, err
}

// Cluster is another cluster that tables can be duplicated to.
type Cluster struct {
	ID         int32    `json:"id"` // identifies the origin of its writes; 1 to 127
	Metas      []string `json:"metas"`
	HoldBackMS int64    `json:"hold_back_ms"`     // delay before a write is sent
	Rate       int64    `json:"bytes_per_second"` // per server; 0 means no limit
}

// HoldBack returns the delay that keeps a write's timestamp from being in the receiver's future.
func (c *Cluster) HoldBack() time.Duration { return time.Duration(c.HoldBackMS) * time.Millisecond }

// Clusters returns the ID of this cluster, 0 when it has none, and the others by name.
func (a Admin) Clusters(ctx context.Context) (own int32, others map[string]Cluster, err error) {
	answer, err := a.leaderQuery(ctx, clustersCommand)
	if err != nil {
		return 0, nil, err
	}
	return answer.ClusterID, answer.Clusters, nil
}

const clustersCommand = "meta.duplication.clusters"

// AddCluster registers a remote cluster or updates its settings.
func (a Admin) AddCluster(ctx context.Context, name string, c Cluster) error {
	_, err := a.leaderCommand(ctx, clustersCommand, name, strconv.Itoa(int(c.ID)), strings.Join(c.Metas, ","), strconv.FormatInt(c.HoldBackMS, 10), strconv.FormatInt(c.Rate, 10))
	return err
}

// RemoveCluster unregisters a cluster that AddCluster registered.
func (a Admin) RemoveCluster(ctx context.Context, name string) error {
	_, err := a.leaderCommand(ctx, clustersCommand, name, "clear")
	return err
}

// SetClusterID gives this cluster its ID.
func (a Admin) SetClusterID(ctx context.Context, id int32) error {
	_, err := a.leaderCommand(ctx, "meta.duplication.cluster_id", strconv.Itoa(int(id)))
	return err
}

// DuplicationHistory returns how a table is and was connected to other clusters. It is nil if the
// meta servers do not record that.
func (a Admin) DuplicationHistory(ctx context.Context, table string) (*proto.DuplicationHistory, error) {
	details := true
	r := &proto.DuplicationQueryRequest{AppName: table, Details: &details}
	resp, err := meta[proto.DuplicationQueryResponse](ctx, a, proto.CodeCMQueryDuplication, r)
	return resp.History, err
}
