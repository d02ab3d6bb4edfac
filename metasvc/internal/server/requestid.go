package server

import (
	"crypto/sha256"
	"encoding/binary"

	"pegasus/netcore/proto"
)

// cutRequestID takes the request ID out of req.Args and binds it to the user and the request, so
// that no other gets its receipt. A meta server that forwards a request has bound the ID already.
func (s *Server) cutRequestID(by *Caller, req *proto.Request) (id proto.RequestID) {
	id, req.Args = proto.CutRequestID(req.Args)
	switch {
	case id.IsZero():
		return proto.RequestID{}
	case req.GPID == FromMeta && s.May(by, proto.NeedMember, nil):
		return id
	}
	user := ""
	if by.Who != nil {
		user = by.Who.Name
	}
	h := sha256.New()
	h.Write(proto.AppendBlob(proto.AppendBlob(nil, user), req.Code.String()))
	h.Write(req.Args)
	id.Digest = int64(binary.BigEndian.Uint64(h.Sum(nil)))
	return id
}
