package admincmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"pegasus/metasvc/core"
	"pegasus/metasvc/internal/backupio"
	"pegasus/metasvc/internal/journal"
	"pegasus/metasvc/internal/server"
	"pegasus/netcore/proto"
)

// Commands for the meta group itself. To replace a member: start the new one with
// node.join = "yes", add it, remove the old one.
var groupCommands = []command{
	{"meta.members", seeing, "List the members of the meta group", "", (*Commands).CmdMembers},
	{"meta.problems", seeing, "List the problems of the cluster", "[no-poll]", (*Commands).cmdProblems},
	{"meta.add", changing, "Add a member to the meta group, or change its Raft address", "<host:port> <raft host:port>", atMostOnce((*Commands).cmdAdd)},
	{"meta.remove", changing, "Remove a member from the meta group", "<host:port>", atMostOnce((*Commands).cmdRemove)},
	{"meta.backup", changing, "Back up the cluster state to a file in the leader's data directory", "[name]", atMostOnce((*Commands).cmdBackup)},
}

type memberText struct {
	Address string `json:"address"`
	Raft    string `json:"raft"`
	Leader  bool   `json:"leader"`
	// Vote is false while a member that is new, or has lost its disk, has not caught up.
	Vote  bool              `json:"vote"`
	State journal.Condition `json:"state"`
}

// CmdMembers answers when the members have said how they do, or had the time to.
func (s *Commands) CmdMembers(_ []string, reply func(string)) {
	j := s.Journal
	if j == nil {
		reply(s.membersText(nil, ""))
		return
	}
	err := s.Surveys.Submit(func() {
		states, waiting := j.Survey(server.AnswerTimeout), j.Waiting()
		// It fails only when the loop has stopped; then nobody waits.
		_ = s.Loop.PostMust(func() { reply(s.membersText(states, waiting)) })
	})
	if err != nil {
		reply(server.Failure("%v: too many pending requests", proto.ErrBusy))
	}
}

func (s *Commands) membersText(states []journal.MemberState, waiting string) string {
	list := []memberText{}
	for _, m := range states {
		list = append(list, memberText{m.ID, m.Address, m.ID == s.LeaderAddress(), m.Votes, m.Condition})
	}
	out := map[string]any{"error": "ok", "members": list}
	if waiting != "" {
		out["waiting"] = waiting
	}
	return server.Pretty(out)
}

func (s *Commands) cmdAdd(args []string, reply func(string)) {
	if len(args) != 2 {
		reply(server.Failure("invalid arguments: want the address and the Raft address of the member"))
		return
	}
	for _, a := range args {
		if h, ok := proto.ParseAddress(a); !ok || h.Port == 0 {
			reply(server.Failure("invalid argument, bad host:port '%s'", a))
			return
		}
	}
	if len(s.Members) >= server.MaxMembers && !s.isMember(args[0]) {
		reply(server.Failure("the group already has %d members, the maximum", len(s.Members)))
		return
	}
	m := journal.Member{ID: args[0], Address: args[1]}
	s.regroup(reply, func() error {
		if err := s.reach(m); err != nil {
			return fmt.Errorf("no answer from %s: start the new member first (%w)", m.Address, err)
		}
		return s.Journal.Add(m)
	})
}

func (s *Commands) cmdRemove(args []string, reply func(string)) {
	switch {
	case len(args) != 1:
		reply(server.Failure("invalid arguments: want the address of the member"))
	case !s.isMember(args[0]):
		reply(server.Failure("'%s' is not a member", args[0]))
	default:
		s.regroup(reply, func() error {
			if err := s.majorityWithout(args[0]); err != nil {
				return err
			}
			return s.Journal.Remove(args[0])
		})
	}
}

// majorityWithout refuses a removal after which too few voters answer: it could never be stored,
// and nothing after it. A new member counts once it has caught up. It blocks.
func (s *Commands) majorityWithout(leaving string) error {
	alive, voters := 0, 0
	for _, m := range s.Journal.Survey(server.AnswerTimeout) {
		if m.ID == leaving || !m.Votes {
			continue
		}
		voters++
		if m.Condition == journal.Alive || m.Condition == journal.Behind {
			alive++
		}
	}
	if len(s.Journal.Members()) > 1 && 2*alive <= voters {
		return fmt.Errorf("only %d of the %d members of the new group are reachable and have caught up", alive, voters)
	}
	return nil
}

// reachPatience lets the name of a new member reach this server: a changed /etc/hosts is noticed
// only after some seconds. Together with Journal.Add, it is below the timeout of clients.
const reachPatience = 4 * time.Second

// reach connects to a new member's journal, as the group will have to. It blocks.
func (s *Commands) reach(m journal.Member) error {
	for end := time.Now().Add(reachPatience); ; {
		ctx, cancel := context.WithTimeout(s.Running, server.AnswerTimeout)
		conn, err := s.Options.Dialer()(ctx, m.Address)
		cancel()
		if err == nil {
			return conn.Close()
		}
		var lookup *net.DNSError
		if !errors.As(err, &lookup) || time.Now().After(end) || s.Running.Err() != nil {
			return err
		}
		time.Sleep(reachPatience / 16)
	}
}

func (s *Commands) isMember(address string) bool {
	for _, m := range s.Members {
		if m.ID == address {
			return true
		}
	}
	return false
}

// regroup changes the group off the loop, for the journal must not be waited for there, and answers when it is stored.
func (s *Commands) regroup(reply func(string), change func() error) {
	switch {
	case s.Journal == nil:
		reply(server.Failure("%v", proto.ErrServiceNotActive))
		return
	case s.Changing:
		reply(server.Failure("%v: another membership change is in progress", proto.ErrBusy))
		return
	case s.Core.Role() != core.Leading:
		reply(server.Pretty(map[string]string{"error": proto.ErrForwardToOthers.String(), "leader": s.LeaderAddress()}))
		return
	}
	s.Changing = true
	go func() {
		err := change()
		members := s.Journal.Members()
		s.OnLoop(func() {
			s.Changing = false
			switch {
			case errors.Is(err, journal.ErrNotLeader):
				reply(server.Pretty(map[string]string{"error": proto.ErrForwardToOthers.String(), "leader": s.LeaderAddress()}))
				return
			case err != nil:
				reply(server.Failure("%v", err))
				return
			}
			s.Members = members
			s.CmdMembers(nil, reply)
		})
	}()
}

// cmdBackup writes a backup on the leader's disk, off the loop.
func (s *Commands) cmdBackup(args []string, reply func(string)) {
	now := s.Clock.Now()
	name := "meta-" + now.UTC().Format("20060102T150405Z") + ".backup"
	if len(args) == 1 {
		name = args[0]
	}
	switch {
	case len(args) > 1 || name == "" || strings.ContainsAny(name, "/\\\x00") || strings.HasPrefix(name, "."):
		reply(server.Failure("invalid arguments: want a file name without a directory"))
		return
	case s.Core.Role() != core.Leading:
		reply(server.Pretty(map[string]string{"error": proto.ErrForwardToOthers.String(), "leader": s.LeaderAddress()}))
		return
	}
	path := filepath.Join(s.Options.DataDir, backupio.BackupDir, name)
	go func() {
		b := s.Backup(now)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if err == nil {
			err = backupio.WriteBackup(path, b)
		}
		s.OnLoop(func() {
			if err != nil {
				reply(server.Failure("%v", err))
				return
			}
			reply(server.Pretty(map[string]string{"error": "ok", "file": path, "bytes": fmt.Sprint(len(b))}))
		})
	}()
}
