package redisserver

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Status describes a server's Redis port and its clients, for the HTTP route /redis.
type Status struct {
	Port      int      `json:"port"`      // 0 if the server has no Redis port
	Databases []string `json:"databases"` // by number; "" for an unused one
	// Accepted and Commands count since the server started.
	Accepted    uint64 `json:"accepted"`
	Commands    uint64 `json:"commands"`
	Connections int    `json:"connections"`
	// Clients are the most recently active connections, at most maxStatusClients.
	Clients []Client `json:"clients"`
}

// Client is a connection to the Redis port.
type Client struct {
	ID       int64  `json:"id"`
	Address  string `json:"address"`
	Name     string `json:"name"`
	User     string `json:"user"` // "" without a login
	Library  string `json:"library"`
	Database int    `json:"database"`
	State    string `json:"state"`   // "connected", "blocked", "subscribed" or "in transaction"
	Command  string `json:"command"` // the name of the latest one
	Commands uint64 `json:"commands"`
	AgeS     int64  `json:"age_s"`
	IdleS    int64  `json:"idle_s"`
}

const (
	maxStatusClients   = 500
	maxStatusNameBytes = 100 // bytes of a name that a client chooses
)

// Status may be called from any goroutine.
func (s *Server) Status() Status {
	var all []clientState
	status := Status{Port: s.Port, Databases: s.listing().Tables, Clients: []Client{}}
	status.Accepted, status.Commands = s.clients.each(func(c *clientState) { all = append(all, *c) })
	status.Connections = len(all)
	slices.SortFunc(all, func(a, b clientState) int { return cmp.Compare(b.lastActiveAt, a.lastActiveAt) })
	now := time.Since(processStart)
	label := func(text string) string { return text[:min(len(text), maxStatusNameBytes)] }
	for _, c := range all[:min(len(all), maxStatusClients)] {
		status.Clients = append(status.Clients, Client{
			ID: c.id, Address: c.address, Name: label(c.name), User: c.user,
			Library:  strings.TrimSpace(label(c.libName) + " " + label(c.libVersion)),
			Database: c.db, State: c.stateName(), Command: c.lastCommandName, Commands: c.commandCount,
			AgeS: int64((now - c.openedAt) / time.Second), IdleS: int64((now - c.lastActiveAt) / time.Second),
		})
	}
	return status
}

func (s *clientState) stateName() string {
	switch {
	case s.isBlocked:
		return "blocked"
	case s.isSubscribed():
		return "subscribed"
	case s.queuedCommands >= 0:
		return "in transaction"
	}
	return "connected"
}
