package admin

import (
	"sync/atomic"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/metalink"
	"pegasus/shard/internal/request/session"
)

// handler returns the handler of an RPC that operators and Apache meta servers send to replica
// servers, or nil. A handler replies now or later; an error means that the arguments do not decode.
func handler(code proto.Code) func(s *Server, home Loop, c *session.Call, args []byte) error {
	switch code {
	case proto.CodeQueryReplicaInfo:
		return (*Server).queryReplicaInfo
	case proto.CodeQueryAppInfo:
		return (*Server).queryAppInfo
	case proto.CodeQueryPNDecree:
		return (*Server).queryDecree
	case proto.CodeQueryDiskInfo:
		return (*Server).queryDiskInfo
	case proto.CodeDetectHotkey:
		return (*Server).detectHotkey
	case proto.CodeAddNewDisk:
		return (*Server).addNewDisk
	case proto.CodeReplicaDiskMigrate:
		return (*Server).migrateDisk
	}
	return nil
}

// OfReplica reports whether an RPC of the admin plane is about one replica: some clients name it in
// the header, too.
func OfReplica(code proto.Code) bool {
	return code == proto.CodeDetectHotkey || code == proto.CodeReplicaDiskMigrate || code == proto.CodeQueryPNDecree
}

// Serve answers an RPC of the admin plane.
func (s *Server) Serve(home Loop, c *session.Call, args []byte) {
	handle := handler(c.To.Code)
	if handle == nil {
		home.Replies().Fail(c, proto.ErrHandlerNotFound)
	} else if err := handle(s, home, c, args); err != nil {
		home.Replies().Fail(c, proto.ErrInvalidParameters)
	}
}

func (s *Server) queryReplicaInfo(home Loop, c *session.Call, args []byte) error {
	var req proto.QueryReplicaInfoRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	parts, call := make([][]proto.ReplicaInfo, len(s.Loops)), *c
	s.AskAll(home, func(i int, l Loop) {
		l.Each(func(r Replica) { parts[i] = append(parts[i], r.Info()) })
	}, func() {
		var answer proto.QueryReplicaInfoResponse
		for _, list := range parts {
			answer.Replicas = append(answer.Replicas, list...)
		}
		home.Replies().Answer(&call, &answer)
	})
	return nil
}

func (s *Server) queryAppInfo(home Loop, c *session.Call, args []byte) error {
	var req proto.QueryAppInfoRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	parts, call := make([]metalink.Tables, len(s.Loops)), *c
	s.AskAll(home, func(i int, l Loop) { parts[i] = l.Tables() }, func() {
		for _, t := range parts[1:] {
			parts[0].AddAll(t)
		}
		home.Replies().Answer(&call, &proto.QueryAppInfoResponse{Apps: parts[0].Apps()})
	})
	return nil
}

// onReplica calls fn on the loop that owns a replica; r is nil if it is not here. Replies are sent
// from that loop.
func (s *Server) onReplica(g proto.GPID, c *session.Call, fn func(l Loop, r Replica, c *session.Call)) {
	l, call := s.owner(g), *c
	l.Post(func() { fn(l, l.Find(g), &call) })
}

// queryDecree answers how far a replica has committed.
func (s *Server) queryDecree(_ Loop, c *session.Call, args []byte) error {
	var req proto.QueryReplicaDecreeRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	s.onReplica(req.PID, c, func(l Loop, r Replica, c *session.Call) {
		answer := proto.QueryReplicaDecreeResponse{Err: proto.ErrObjectNotFound}
		if r != nil {
			answer.Err = proto.ErrOK
			if info := r.Info(); info.Status != proto.PSPotentialSecondary {
				answer.LastDecree = info.LastCommittedDecree
			}
		}
		l.Replies().Answer(c, &answer)
	})
	return nil
}

func (s *Server) migrateDisk(home Loop, c *session.Call, args []byte) error {
	var req proto.ReplicaDiskMigrateRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	record := home.Auditor(&c.Dest)
	s.onReplica(req.PID, c, func(l Loop, r Replica, c *session.Call) {
		code, why := proto.ErrObjectNotFound, "replica("+req.PID.String()+") not found"
		if r != nil {
			code, why = r.Migrate(&req)
		}
		record.rpc(c, req.PID.String(), req.OriginDisk+" to "+req.TargetDisk, code)
		var answer proto.ReplicaDiskMigrateResponse
		if code != proto.ErrOK {
			answer.Err, answer.Hint = code, &why
		}
		l.Replies().Answer(c, &answer)
	})
	return nil
}

// diskHolding lists a loop's replicas on one disk.
type diskHolding struct {
	primaries, secondaries map[int32]map[proto.GPID]struct{}
}

func addHeld(m *map[int32]map[proto.GPID]struct{}, g proto.GPID) {
	if *m == nil {
		*m = map[int32]map[proto.GPID]struct{}{}
	}
	if (*m)[g.App] == nil {
		(*m)[g.App] = map[proto.GPID]struct{}{}
	}
	(*m)[g.App][g] = struct{}{}
}

func (s *Server) queryDiskInfo(home Loop, c *session.Call, args []byte) error {
	var req proto.QueryDiskInfoRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	parts, call := make([]map[string]*diskHolding, len(s.Loops)), *c
	var known atomic.Bool
	known.Store(req.AppName == "")
	s.AskAll(home, func(i int, l Loop) {
		held := map[string]*diskHolding{}
		l.Each(func(r Replica) {
			if req.AppName != "" && r.App().AppName != req.AppName {
				return
			}
			known.Store(true)
			info := r.Info()
			h := held[info.DiskTag]
			if h == nil {
				h = &diskHolding{}
				held[info.DiskTag] = h
			}
			switch info.Status {
			case proto.PSPrimary:
				addHeld(&h.primaries, info.PID)
			case proto.PSSecondary:
				addHeld(&h.secondaries, info.PID)
			}
		})
		parts[i] = held
	}, func() {
		if !known.Load() {
			home.Replies().Answer(&call, &proto.QueryDiskInfoResponse{Err: proto.ErrObjectNotFound})
			return
		}
		home.Replies().Answer(&call, s.diskInfos(parts))
	})
	return nil
}

func (s *Server) diskInfos(parts []map[string]*diskHolding) *proto.QueryDiskInfoResponse {
	answer := &proto.QueryDiskInfoResponse{}
	for _, d := range s.Disks.All() {
		info := proto.DiskInfo{
			Tag: d.Tag, FullDir: d.Path, DiskCapacityMB: d.Capacity() >> 20, DiskAvailableMB: d.Available() >> 20,
			HoldingPrimaryReplicas: map[int32]map[proto.GPID]struct{}{}, HoldingSecondaryReplicas: map[int32]map[proto.GPID]struct{}{},
		}
		for _, held := range parts {
			if h := held[d.Tag]; h != nil {
				merge := func(into, from map[int32]map[proto.GPID]struct{}) {
					for _, set := range from {
						for g := range set {
							addHeld(&into, g)
						}
					}
				}
				merge(info.HoldingPrimaryReplicas, h.primaries)
				merge(info.HoldingSecondaryReplicas, h.secondaries)
			}
		}
		answer.TotalCapacityMB += info.DiskCapacityMB
		answer.TotalAvailableMB += info.DiskAvailableMB
		answer.DiskInfos = append(answer.DiskInfos, info)
	}
	return answer
}
