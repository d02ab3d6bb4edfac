package sentinel

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// SwitchChannel is the channel on which a new master is announced.
const SwitchChannel = "+switch-master"

// IsChannel reports whether clients subscribe to a channel for the events of a Sentinel.
func IsChannel(name string) bool { return name == SwitchChannel || name == "+replica-reconf-done" }

// SwitchMessage returns the announcement of a new master.
func SwitchMessage(name string, from, to Server) string {
	return strings.Join([]string{name, from.Host, from.port(), to.Host, to.port()}, " ")
}

// RunID returns a server's ID as Redis clients expect it: 40 digits.
func RunID(id proto.NodeID) string {
	var padded [20]byte
	copy(padded[:], id[:])
	return hex.EncodeToString(padded[:])
}

func (s Server) port() string { return strconv.Itoa(s.Port) }

// name is the name of a replica. Unlike all other addresses of a Sentinel, it brackets IPv6 hosts.
func (s Server) name() string { return proto.NewHostPort(s.Host, uint16(s.Port)).String() }

// subcommands maps each subcommand to its number of arguments. An argument is a master's name.
var subcommands = map[string]int{
	"get-master-addr-by-name": 1, "masters": 0, "master": 1, "replicas": 1, "slaves": 1, "sentinels": 1,
	"ckquorum": 1, "myid": 0, "help": 0,
}

var help = []string{
	"SENTINEL <subcommand> [<arg>]. Subcommands are:",
	"GET-MASTER-ADDR-BY-NAME <master-name>", "    Return the address of the server that clients should use.",
	"MASTERS", "    Describe that server under each name.",
	"MASTER <master-name>", "    Describe that server.",
	"REPLICAS <master-name>", "    List further available servers; none on a Sentinel port.",
	"SENTINELS <master-name>", "    List available servers other than this one.",
	"CKQUORUM <master-name>", "    Check that this server can name a master.",
	"MYID", "    Return the ID of this server.",
	"HELP", "    Print this help.",
}

// Answer writes the reply to SENTINEL. names are the master's names, and words follow the command's
// name. Without a master the replies are those on which clients ask the next Sentinel.
func (v *View) Answer(names []string, words []string, w *resp.Writer) {
	sub := strings.ToLower(words[0])
	arguments, known := subcommands[sub]
	master, found := v.Master()
	switch {
	case !known:
		w.Error("ERR unknown subcommand '" + words[0] + "': the cluster chooses the master itself. Try SENTINEL HELP.")
	case len(words) != 1+arguments:
		w.Error("ERR wrong number of arguments for 'sentinel|" + sub + "' command")
	case sub == "help":
		w.Array(len(help))
		for _, line := range help {
			w.Status(line)
		}
	case sub == "myid":
		w.Text(RunID(v.Self))
	case sub == "masters" && !found:
		w.Array(0)
	case sub == "masters":
		w.Array(len(names))
		for _, name := range names {
			v.describeMaster(name, w)
		}
	case found && slices.Contains(names, words[1]):
		v.answerAbout(master, sub, words[1], w)
	case v.Dedicated && slices.Contains(names, words[1]) && sub != "ckquorum":
		w.Error("IDONTKNOW this server knows no available server") // Predis gives up on any other
	case sub == "get-master-addr-by-name":
		w.NullArray()
	case slices.Contains(names, words[1]):
		w.Error("NOQUORUM this server knows no available server")
	default:
		w.Error("ERR No such master with that name; see redis.sentinel_names")
	}
}

func (v *View) answerAbout(master Server, sub, name string, w *resp.Writer) {
	switch sub {
	case "get-master-addr-by-name":
		w.Array(2)
		w.Text(master.Host)
		w.Text(master.port())
	case "master":
		v.describeMaster(name, w)
	case "replicas", "slaves":
		w.Array(len(v.replicas()))
		for _, s := range v.replicas() {
			fields := []string{"flags", "slave", "role-reported", "slave",
				"master-link-down-time", "0", "master-link-status", "ok", "master-host", master.Host,
				"master-port", master.port(), "slave-priority", "100", "slave-repl-offset", "0"}
			if sub == "slaves" {
				// Predis fails on a replica whose ROLE is "master". Up to release 3.4.2 it takes
				// the fifth field for the flags, and so skips this one; other clients use names.
				fields = slices.Insert(fields, 0, "replication-link", "disconnected")
			}
			s.describe(w, s.name(), fields...)
		}
	case "sentinels":
		others := v.others()
		w.Array(len(others))
		for _, s := range others {
			s.describe(w, RunID(s.Node), "flags", "sentinel")
		}
	case "ckquorum":
		w.Status("OK " + strconv.Itoa(len(v.others())+1) + " usable Sentinels. Quorum and failover authorization can be reached")
	}
}

// replicas returns the servers that are listed as replicas. The Sentinel listener has none, because
// every server calls itself a master.
func (v *View) replicas() []Server {
	if v.Dedicated {
		return nil
	}
	return v.Servers[1:]
}

// others returns the other Sentinels, at their ports of the same kind as this one.
func (v *View) others() (list []Server) {
	for _, s := range v.Servers {
		switch {
		case s.Node == v.Self:
		case !v.Dedicated:
			list = append(list, s)
		case s.Listener.Port != 0:
			list = append(list, Server{Node: s.Node, Host: s.Listener.Host, Port: int(s.Listener.Port)})
		}
	}
	return list
}

// Info returns the lines of the Sentinel section of INFO.
func (v *View) Info(names []string) string {
	master, found := v.Master()
	if !found {
		names = nil
	}
	text := fmt.Sprintf("sentinel_masters:%d\r\nsentinel_tilt:0\r\n", len(names))
	for i, name := range names {
		text += fmt.Sprintf("master%d:name=%s,status=ok,address=%s:%d,slaves=%d,sentinels=%d\r\n",
			i, name, master.Host, master.Port, len(v.replicas()), len(v.others())+1)
	}
	return text
}

func (v *View) describeMaster(name string, w *resp.Writer) {
	v.Servers[0].describe(w, name, "flags", "master", "role-reported", "master", "config-epoch", "0",
		"num-slaves", strconv.Itoa(len(v.replicas())), "num-other-sentinels", strconv.Itoa(len(v.others())), "quorum", "1")
}

// describe writes a map of the common fields and more. As in Redis, numbers are strings.
func (s Server) describe(w *resp.Writer, name string, more ...string) {
	fields := append([]string{"name", name, "ip", s.Host, "port", s.port(), "runid", RunID(s.Node)}, more...)
	w.Map(len(fields) / 2)
	for _, field := range fields {
		w.Text(field)
	}
}
