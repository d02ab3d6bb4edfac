package acl

import (
	"time"

	"pegasus/metasvc/core/control"
)

// Leader adds the sources and destinations of data to the common view of the leader.
type Leader interface {
	control.Leader
	// HasProvider reports whether a backup provider is configured.
	HasProvider(name string) bool
	// UnknownProvider returns the message for a provider that is not.
	UnknownProvider(name string) string
	// RemoteMetas returns the meta addresses of the registered clusters, by name.
	RemoteMetas() map[string][]string
}

// Options are the settings of authentication; see core.Options.
type Options struct {
	Administrators []string
	LoginsRequired bool
	Tokens         []byte // empty if authentication is off
	DeletionDelay  time.Duration
}

// Controller decides on changes of users, grants and tokens.
type Controller struct {
	Leader
	opt Options
}

// New returns a controller.
func New(l Leader, opt Options) *Controller { return &Controller{l, opt} }
