package clienttest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"pegasus/netcore/proto"
)

// maxPartitions is the meta servers' limit for a table.
const maxPartitions = 1 << 16

// meta answers a request to a meta server with a pointer to a response, or with nil if it does not
// serve the request. It requires the lock, as do the other functions of this file.
func (c *Cluster) meta(index int, req *proto.Request) any {
	code := proto.ErrOK
	if index != c.leader {
		code = proto.ErrForwardToOthers
	}
	switch req.Code {
	case proto.CodeCMListNodes:
		resp := proto.ListNodesResponse{Err: code}
		for _, s := range c.servers[c.metas:] {
			resp.Infos = append(resp.Infos, proto.NodeInfo{Status: proto.NodeAlive, Node: s.address()})
		}
		return &resp
	case proto.CodeCMClusterInfo:
		return &proto.ClusterInfoResponse{Err: code, Keys: []string{"cluster_name"}, Values: []string{"onebox"}}
	case proto.CodeCMCreateApp:
		return answer(code, req, c.createApp, &proto.CreateAppResponse{Err: code})
	case proto.CodeCMDropApp:
		return answer(code, req, c.dropApp, &proto.DropAppResponse{Err: code})
	case proto.CodeCMListApps:
		return answer(code, req, c.listApps, &proto.ListAppsResponse{Err: code})
	case proto.CodeCMUpdateAppEnv:
		return answer(code, req, c.updateEnvs, &proto.UpdateAppEnvResponse{Err: code})
	case proto.CodeCMQueryPartitionConfigByIndex:
		forward := &proto.QueryCfgResponse{Err: code}
		if c.leader >= 0 {
			forward.Partitions = []proto.PartitionConfiguration{{Primary: c.servers[c.leader].address()}}
		}
		return answer(code, req, c.config, forward)
	}
	return nil
}

// answer decodes a request and has the leader serve it. A follower answers with forward.
func answer[Request, Response any](code proto.ErrCode, req *proto.Request, serve func(*Request) *Response, forward *Response) any {
	if code != proto.ErrOK {
		return forward
	}
	var ask Request
	if proto.UnmarshalArgs(req.Args, &ask) != nil {
		return nil
	}
	return serve(&ask)
}

// createApp accepts more replicas than there are servers, so that an application can use its
// production settings.
func (c *Cluster) createApp(ask *proto.CreateAppRequest) *proto.CreateAppResponse {
	o, t := &ask.Options, c.named(ask.AppName)
	switch {
	case o.PartitionCount < 1 || o.PartitionCount > maxPartitions || o.ReplicaCount < 1 || !validEnvs(o.Envs):
		return &proto.CreateAppResponse{Err: proto.ErrInvalidParameters}
	case t == nil:
		t = c.create(int(o.PartitionCount))
		t.replicas = o.ReplicaCount
		maps.Copy(t.envs, o.Envs)
		if ask.AppName == c.Table {
			c.main = t
		} else {
			t.name = ask.AppName
		}
	case !o.SuccessIfExist:
		return &proto.CreateAppResponse{Err: proto.ErrAppExist}
	case len(t.parts) != int(o.PartitionCount):
		return &proto.CreateAppResponse{Err: proto.ErrInvalidParameters}
	}
	return &proto.CreateAppResponse{AppID: t.id}
}

func validEnvs(envs map[string]string) bool {
	_, err := strconv.ParseUint(cmp.Or(envs[envDefaultTTL], "0"), 10, 31)
	return err == nil
}

func (c *Cluster) dropApp(ask *proto.DropAppRequest) *proto.DropAppResponse {
	t := c.named(ask.AppName)
	if t == nil && !ask.Options.SuccessIfNotExist {
		return &proto.DropAppResponse{Err: proto.ErrAppNotExist}
	}
	c.drop(t)
	return &proto.DropAppResponse{}
}

func (c *Cluster) listApps(ask *proto.ListAppsRequest) *proto.ListAppsResponse {
	resp := &proto.ListAppsResponse{}
	if ask.Status != proto.AppInvalid && ask.Status != proto.AppAvailable {
		return resp
	}
	for _, id := range slices.Sorted(maps.Keys(c.tables)) {
		if t := c.tables[id]; t == c.main || t.name != "" {
			resp.Infos = append(resp.Infos, proto.AppInfo{
				Status: proto.AppAvailable, AppType: "pegasus", IsStateful: true, AppName: cmp.Or(t.name, c.Table), AppID: id,
				PartitionCount: int32(len(t.parts)), MaxReplicaCount: t.replicas, Envs: t.envs,
			})
		}
	}
	return resp
}

func (c *Cluster) updateEnvs(ask *proto.UpdateAppEnvRequest) *proto.UpdateAppEnvResponse {
	t := c.named(ask.AppName)
	switch {
	case t == nil:
		return &proto.UpdateAppEnvResponse{Err: proto.ErrAppNotExist}
	case !slices.Equal(ask.Keys, []string{envDefaultTTL}):
		return &proto.UpdateAppEnvResponse{Err: proto.ErrInvalidParameters, HintMessage: "no such env"}
	case ask.Op != proto.AppEnvOpSet:
		delete(t.envs, envDefaultTTL)
	case len(ask.Values) != 1 || !validEnvs(map[string]string{envDefaultTTL: ask.Values[0]}):
		return &proto.UpdateAppEnvResponse{Err: proto.ErrInvalidParameters, HintMessage: "want a number of seconds"}
	default:
		t.envs[envDefaultTTL] = ask.Values[0]
	}
	return &proto.UpdateAppEnvResponse{}
}

func (c *Cluster) config(ask *proto.QueryCfgRequest) *proto.QueryCfgResponse {
	t := c.named(ask.AppName)
	if t == nil {
		return &proto.QueryCfgResponse{Err: proto.ErrObjectNotFound}
	}
	resp := &proto.QueryCfgResponse{AppID: t.id, PartitionCount: int32(len(t.parts)), IsStateful: true}
	if ask.WantCluster {
		resp.Cluster = c.state()
	}
	for i := range resp.PartitionCount {
		if len(ask.PartitionIndices) > 0 && !slices.Contains(ask.PartitionIndices, i) {
			continue
		}
		pc := proto.PartitionConfiguration{PID: proto.GPID{App: t.id, Part: i}, Ballot: 1, MaxReplicaCount: t.replicas}
		if p := c.primaryOf(i); p >= 0 {
			pc.Primary = c.servers[c.metas+p].address()
			for _, s := range c.servers[c.metas:] {
				if s.index != c.metas+p {
					pc.Secondaries = append(pc.Secondaries, s.address())
				}
			}
		}
		resp.Partitions = append(resp.Partitions, pc)
	}
	if (c.shardPort > 0 || c.zones != nil) && ask.WantShards != nil && *ask.WantShards {
		resp.LocalReads = c.zones != nil
		for i, s := range c.servers[c.metas:] {
			resp.Shards = append(resp.Shards, proto.ServerShards{Server: s.address(), Count: 1, First: c.shardPort})
			if i < len(c.zones) {
				resp.Shards[i].Zone = c.zones[i]
			}
		}
	}
	return resp
}

// EnableLocalReads makes all tables behave as with the setting replica.local_reads, and puts the
// first replica servers into the given zones.
func (c *Cluster) EnableLocalReads(zones ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.zones = append([]string{}, zones...)
}
