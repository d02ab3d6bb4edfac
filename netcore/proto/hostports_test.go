package proto

import (
	"reflect"
	"testing"
)

// The responses with host_port fields, as released clients declare them.
type (
	releasedPartition struct {
		PID                 GPID         `thrift:"1"`
		Ballot              Ballot       `thrift:"2"`
		MaxReplicaCount     int32        `thrift:"3"`
		Primary             RPCAddress   `thrift:"4"`
		Secondaries         []RPCAddress `thrift:"5"`
		LastDrops           []RPCAddress `thrift:"6"`
		LastCommittedDecree Decree       `thrift:"7"`
		PartitionFlags      int32        `thrift:"8"`
	}
	releasedQueryCfg struct {
		Err            ErrCode             `thrift:"1"`
		AppID          int32               `thrift:"2"`
		PartitionCount int32               `thrift:"3"`
		IsStateful     bool                `thrift:"4"`
		Partitions     []releasedPartition `thrift:"5"`
	}
	releasedNode struct {
		Status NodeStatus `thrift:"1"`
		Node   RPCAddress `thrift:"2"`
	}
	releasedNodes struct {
		Err   ErrCode        `thrift:"1"`
		Infos []releasedNode `thrift:"2"`
	}
	releasedDropped struct {
		Node                RPCAddress `thrift:"1"`
		DropTimeMS          int64      `thrift:"2"`
		IsAlive             bool       `thrift:"3"`
		IsCollected         bool       `thrift:"4"`
		Ballot              Ballot     `thrift:"5"`
		LastCommittedDecree Decree     `thrift:"6"`
		LastPreparedDecree  Decree     `thrift:"7"`
	}
	releasedDead struct {
		Config  releasedPartition `thrift:"1"`
		Dropped []releasedDropped `thrift:"2"`
		Reason  string            `thrift:"3"`
	}
	releasedLoad struct {
		Err              ErrCode                                 `thrift:"1"`
		PartitionsStatus []BulkLoadStatus                        `thrift:"4"`
		BulkLoadStates   []map[RPCAddress]PartitionBulkLoadState `thrift:"6"`
	}
	releasedDiagnosis struct {
		Err        ErrCode        `thrift:"1"`
		Partitions []releasedDead `thrift:"2"`
	}
)

// TestHostPortAnswers decodes each response with host_port fields as a client that knows them does,
// and as one that skips them by thrift's rules. Neither the length of a host name nor the number of
// servers may matter.
func TestHostPortAnswers(t *testing.T) {
	addresses := []RPCAddress{0x7f00000187f10001, 0x7f00000187f20001, 0x7f00000187f30001}
	for _, host := range []string{"", "n", "localhost", "pegasus-0.pegasus.default", string(make([]byte, 300))} {
		hosts := []HostPort{NewHostPort(host, 34801), NewHostPort(host, 34802), NewHostPort(host, 34803)}
		config := func(part int32) (PartitionConfiguration, releasedPartition) {
			return PartitionConfiguration{PID: GPID{3, part}, Ballot: 4, MaxReplicaCount: 3, Primary: addresses[0],
					Secondaries: addresses[1:2], LastDrops: addresses[2:], LastCommittedDecree: 9, PartitionFlags: 1,
					HPPrimary: hosts[0], HPSecondaries: hosts[1:2], HPLastDrops: hosts[2:]},
				releasedPartition{GPID{3, part}, 4, 3, addresses[0], addresses[1:2], addresses[2:], 9, 1}
		}
		for n := range 4 {
			cfg := QueryCfgResponse{AppID: 3, PartitionCount: int32(n), IsStateful: true, Partitions: []PartitionConfiguration{}}
			nodes := ListNodesResponse{Infos: []NodeInfo{}}
			dead := DDDDiagnoseResponse{Partitions: []DDDPartitionInfo{}}
			oldCfg := releasedQueryCfg{AppID: 3, PartitionCount: int32(n), IsStateful: true, Partitions: []releasedPartition{}}
			oldNodes := releasedNodes{Infos: []releasedNode{}}
			oldDead := releasedDiagnosis{Partitions: []releasedDead{}}
			load := QueryBulkLoadResponse{PartitionsStatus: []BulkLoadStatus{}, BulkLoadStates: []map[RPCAddress]PartitionBulkLoadState{}}
			for i := range n {
				state := PartitionBulkLoadState{IsPaused: new(bool)}
				load.PartitionsStatus = append(load.PartitionsStatus, BulkLoadPausing)
				load.BulkLoadStates = append(load.BulkLoadStates, map[RPCAddress]PartitionBulkLoadState{addresses[i]: state})
				load.HPBulkLoadStates = append(load.HPBulkLoadStates, map[HostPort]PartitionBulkLoadState{hosts[i]: state})
				p, old := config(int32(i))
				cfg.Partitions, oldCfg.Partitions = append(cfg.Partitions, p), append(oldCfg.Partitions, old)
				nodes.Infos = append(nodes.Infos, NodeInfo{NodeAlive, addresses[i], hosts[i]})
				oldNodes.Infos = append(oldNodes.Infos, releasedNode{NodeAlive, addresses[i]})
				dead.Partitions = append(dead.Partitions, DDDPartitionInfo{p, []DDDNodeInfo{{addresses[i], 1, true, true, 2, 3, 4, hosts[i], nil}}, "why"})
				oldDead.Partitions = append(oldDead.Partitions, releasedDead{old, []releasedDropped{{addresses[i], 1, true, true, 2, 3, 4}}, "why"})
			}
			oldLoad := releasedLoad{PartitionsStatus: load.PartitionsStatus, BulkLoadStates: load.BulkLoadStates}
			for _, c := range []struct{ answer, released any }{{&cfg, &oldCfg}, {&nodes, &oldNodes}, {&dead, &oldDead}, {&load, &oldLoad}} {
				b := AppendResult(nil, c.answer)
				for _, want := range []any{c.answer, c.released} {
					got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
					if err := UnmarshalArgs(b, got); err != nil {
						t.Fatalf("%d of host %q: %T: %v\n%x", n, host, want, err, b)
					}
					if !reflect.DeepEqual(got, want) {
						t.Fatalf("%d of host %q:\ngot  %+v\nwant %+v", n, host, got, want)
					}
				}
			}
		}
	}
}
