package server

import (
	"crypto/rand"
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// Dialer connects to other servers of the cluster.
func (o *Options) Dialer() login.Dial {
	if o.Network != nil {
		return o.Door.Dialer(o.Network.Dial)
	}
	return o.Door.Dialer(o.TLS.Dial)
}

const AnswerTimeout = 2 * time.Second

// MaxMembers bounds the group; more would only make it slower.
const MaxMembers = 7

// surveyQueue bounds how many wait for the states of the members.
const surveyQueue = 64

// entropy returns a value for core.Options.Entropy.
func entropy() []byte { return []byte(rand.Text()) }

// nameCluster passes the cluster UUID and version to the journal once they are assigned.
func (s *Server) nameCluster() {
	if id := s.Core.State().ClusterUUID(); !id.IsZero() && s.Journal != nil {
		s.Journal.SetCluster(id.String())
		s.Journal.SetVersion(clusterversion.StampOf(s.Core.State().ClusterVersion()))
	}
}

func (s *Server) LeaderAddress() string {
	if s.Leader.Address.IsValid() {
		return s.Leader.Address.String()
	}
	return ""
}

// Levels by the words that configurations and requests have for them.
var Levels = map[string]proto.MetaFunctionLevel{
	"stopped": proto.LevelStopped, "blind": proto.LevelBlind, "freezed": proto.LevelFreezed, "steady": proto.LevelSteady,
	"lively": proto.LevelLively,
}
