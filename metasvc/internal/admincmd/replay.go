package admincmd

import (
	"time"

	replaycache "pegasus/netcore/login/kerberos/replay"
	"pegasus/netcore/proto"
)

// replayCommands serve this meta server's part of the cluster's Kerberos replay cache.
var replayCommands = []command{{
	name: replaycache.Command, Need: needs{proto.NeedMember, proto.NeedMember},
	help: "Register a Kerberos login, so that no other server accepts it again", usage: "<digest> <claimant>",
	Run: func(s *Commands, args []string, reply func(string)) { reply(s.Replays.Serve(args, time.Now())) },
}}
