package redisserver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

var errKilled = errors.New("a client sent CLIENT KILL")

// killRequest holds the arguments of CLIENT KILL.
type killRequest struct {
	filter    inspect.ClientFilter
	user      string // as CLIENT LIST shows it
	skipMe    bool
	isOldForm bool // only an address, with OK or an error as the reply
	auditText string
}

func parseKill(args [][]byte) (k killRequest, problem verdict) {
	switch {
	case len(args) == 0:
		return k, "ERR wrong number of arguments for 'client|kill' command"
	case len(args) == 1:
		address := string(args[0])
		return killRequest{filter: inspect.ClientFilter{Address: &address}, isOldForm: true, auditText: address}, proceed
	case len(args)%2 != 0:
		return k, "ERR syntax error"
	}
	k.skipMe, k.auditText = true, strings.Join(toStrings(args), " ")
	for i := 0; i < len(args) && problem == proceed; i += 2 {
		problem = k.set(strings.ToLower(string(args[i])), string(args[i+1]))
	}
	return k, problem
}

func (k *killRequest) set(option, value string) (problem verdict) {
	n, err := strconv.ParseInt(value, 10, 64)
	f := &k.filter
	switch option {
	case "id":
		f.IDs = []int64{n}
		if err != nil || n <= 0 {
			return "ERR client-id should be greater than 0"
		}
	case "maxage":
		f.MinAgeSeconds = n
		if err != nil {
			return "ERR maxage is not an integer or out of range"
		} else if n <= 0 {
			return "ERR maxage should be greater than 0"
		}
	case "type":
		f.Type, problem = parseClientType(value)
	case "addr":
		f.Address = &value
	case "laddr":
		f.LocalAddress = &value
	case "user":
		k.user = value
		if value == "" {
			return "ERR No such user ''"
		}
	case "skipme":
		if k.skipMe = strings.EqualFold(value, "yes"); !k.skipMe && !strings.EqualFold(value, "no") {
			return "ERR syntax error"
		}
	default:
		return "ERR syntax error"
	}
	return problem
}

// killClients runs CLIENT KILL. It first lists the clients and then names them by ID, so that a
// request which reaches a server late cannot disconnect clients that have connected since.
func killClients(c *Conn, cmd *command) verdict {
	k, problem := parseKill(cmd.words[2:])
	if problem != proceed {
		return problem
	}
	if k.user != "" && k.user != c.userName() && c.host.(pubSubHost).Restricted() {
		return "NOPERM only an administrator may kill the connections of another user"
	}
	user := c.host.User()
	if c.host.(pubSubHost).Restricted() {
		k.filter.User = &user
	}
	return c.inquire(cmd, "client kill", (*database).appearsAsOneServer, func(in *inquiry) {
		in.ask(&inspect.Query{Clients: &k.filter}, func(reports []inspect.Report) { k.kill(in, sortedClients(reports)) })
	})
}

func (k *killRequest) kill(in *inquiry, victims []inspect.ListedClient) {
	c, q, self := in.conn, new(inspect.Query), int64(0)
	victims = slices.DeleteFunc(victims, func(v inspect.ListedClient) bool {
		return k.skipMe && v.ID == c.id || k.user != "" && k.user != cmp.Or(v.User, defaultUser)
	})
	var named []string
	for _, v := range victims {
		if v.ID == c.id {
			self = 1 // it gets the reply first
		} else {
			q.Kill = append(q.Kill, v.ID)
		}
		if len(named) < maxAuditedClients {
			named = append(named, cmp.Or(v.User, defaultUser)+"@"+v.Address)
		}
	}
	in.applyChange(q, k.reply(int64(len(victims))), func(reports []inspect.Report) []byte {
		killed := self
		for i := range reports {
			killed += reports[i].Killed
		}
		c.host.AuditKill(k.auditText, "ok", strings.TrimSpace(fmt.Sprintf("killed %d %s", killed, strings.Join(named, " "))))
		if self > 0 && !c.closed {
			c.closeAfterReplies(errKilled)
		}
		return k.reply(killed)
	})
}

// maxAuditedClients is the number of killed clients that the audit log names.
const maxAuditedClients = 16

func (k *killRequest) reply(killed int64) []byte {
	var w resp.Writer
	switch {
	case !k.isOldForm:
		w.Int(killed)
	case killed == 0:
		w.Error("ERR No such client")
	default:
		w.Status("OK")
	}
	return w.B
}
