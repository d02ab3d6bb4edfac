package proto

import "slices"

// Responses that name servers by host_port. No released Apache Pegasus client knows such a field,
// and none can skip it: it is declared as a struct but is not encoded as one. A generic reader
// takes the first byte of the host's length, a zero, for the end of that struct and continues in
// the middle of the value. Clients built from the current master read the field, and the C++ ones
// use nothing else. Requests do not show which kind a client is.
//
// So these responses are encoded for both. First comes the response without host_ports and, where
// its last struct would end, a host_port of only zero bytes. For a client that does not know the
// field, each zero ends a struct: the field, all open structs, and the response. It has what it
// needs and ignores the rest of the frame. A client that knows the field reads an invalid host_port
// and continues with all fields of the response again, now with host_ports. These replace the first
// ones, as repeated fields do in every thrift library.

// hostPortAnswer is a response with host_port fields.
type hostPortAnswer interface {
	// appendOpen appends the response without host_ports, and leaves it unterminated after a zero
	// host_port. It returns nil if the response need not be encoded twice: it names no server, or
	// the client is known to read host_ports.
	appendOpen(dst []byte) []byte
}

// appendZeroHostPort replaces the stop bytes at the end of dst, which close as many structs, by a
// zero host_port in the innermost one, and closes all but the outermost.
func appendZeroHostPort(dst []byte, id int16, structs int) []byte {
	dst = AppendField(dst[:len(dst)-structs], TStruct, id)
	return append(dst, make([]byte, zeroHostPort+structs-1)...)
}

const zeroHostPort = 4 + 2 + 1 // bytes of the host's length, the port, the kind

func (r *ListNodesResponse) appendOpen(dst []byte) []byte {
	if len(r.Infos) == 0 {
		return nil
	}
	plain := ListNodesResponse{Err: r.Err, Infos: make([]NodeInfo, len(r.Infos))}
	for i, n := range r.Infos {
		plain.Infos[i] = NodeInfo{Status: n.Status, Node: n.Node}
	}
	return appendZeroHostPort(Marshal(dst, &plain), hpNodeID, 2)
}

func (r *QueryCfgResponse) appendOpen(dst []byte) []byte {
	if len(r.Partitions) == 0 || r.Shards != nil { // a client that asks for shards knows host_ports
		return nil
	}
	plain := *r
	plain.Partitions = make([]PartitionConfiguration, len(r.Partitions))
	for i := range r.Partitions {
		plain.Partitions[i] = r.Partitions[i].withoutHostPorts()
	}
	return appendZeroHostPort(Marshal(dst, &plain), hpPrimaryID, 2)
}

func (r *DDDDiagnoseResponse) appendOpen(dst []byte) []byte {
	if len(r.Partitions) == 0 {
		return nil
	}
	plain := DDDDiagnoseResponse{Err: r.Err, Partitions: make([]DDDPartitionInfo, len(r.Partitions))}
	for i := range r.Partitions {
		p := &r.Partitions[i]
		q := DDDPartitionInfo{Config: p.Config.withoutHostPorts(), Dropped: make([]DDDNodeInfo, len(p.Dropped)), Reason: p.Reason}
		for j, n := range p.Dropped {
			n.HPNode, n.Damage = HostPort{}, nil
			q.Dropped[j] = n
		}
		plain.Partitions[i] = q
	}
	dst = Marshal(dst, &plain)
	// The last partition ends with a string, so its configuration is repeated to hold the
	// host_port.
	dst = AppendField(dst[:len(dst)-2], TStruct, 1)
	dst = Marshal(dst, &plain.Partitions[len(plain.Partitions)-1].Config)
	return appendZeroHostPort(append(dst, TStop, TStop), hpPrimaryID, 3)
}

func (r *QueryBulkLoadResponse) appendOpen(dst []byte) []byte {
	if !slices.ContainsFunc(r.HPBulkLoadStates, func(m map[HostPort]PartitionBulkLoadState) bool { return len(m) > 0 }) {
		return nil
	}
	plain := *r
	plain.HPBulkLoadStates = nil
	dst = Marshal(dst, &plain)
	// Here host_ports are keys: a list of one map, with a zero one and an empty state.
	dst = AppendList(AppendField(dst[:len(dst)-1], TList, hpLoadStatesID), TMap, 1)
	dst = AppendI32(append(dst, TStruct, TStruct), 1)
	return append(dst, make([]byte, zeroHostPort+1)...)
}

// Fields that hold a host_port: hp_node of NodeInfo, hp_primary of PartitionConfiguration,
// hp_bulk_load_states of QueryBulkLoadResponse.
const (
	hpNodeID       = 3
	hpPrimaryID    = 9
	hpLoadStatesID = 9
)

func (p PartitionConfiguration) withoutHostPorts() PartitionConfiguration {
	p.HPPrimary, p.HPSecondaries, p.HPLastDrops = HostPort{}, nil, nil
	return p
}
