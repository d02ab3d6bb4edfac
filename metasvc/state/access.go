package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// Users, groups and grants form an ACL snapshot in the replicated state. Until the first change
// there is none, and access.Original applies. A snapshot is immutable and is replaced as a whole,
// so comparing pointers detects a change.

// Limits of the ACL snapshot, which every server keeps in memory.
const (
	maxUsers     = 4096
	maxGrants    = 4096
	maxBookBytes = 1 << 20
)

// OptGrantsInitialized is the option that records that the initial grants were set up.
const OptGrantsInitialized = "access.grants_initialized"

// Access returns the current ACL snapshot.
func (s *State) Access() *access.Snapshot {
	if s.book == nil {
		return originalBook
	}
	return s.book
}

var originalBook = access.Original()

// AccessTo returns the attributes that permissions on a table depend on. The table need not exist.
func (s *State) AccessTo(name string) access.Table {
	if a := s.names[name]; a != nil {
		return access.TableOf(&a.Info)
	}
	return access.Table{Name: name}
}

// AccessToNew is AccessTo for a table that is to be created. The leader verifies the mark of a
// copy.
func (s *State) AccessToNew(r *proto.CreateAppRequest) access.Table {
	t := s.AccessTo(r.AppName)
	original, ok := strings.CutSuffix(r.AppName, proto.CopyName(""))
	if ok && s.names[r.AppName] == nil && r.Options.Envs[proto.EnvCopyOf] != "" {
		t.Original = s.AccessTo(original).GrantName()
	}
	return t
}

// AccessToID is AccessTo for a table by id, also a dropped one.
func (s *State) AccessToID(id int32) access.Table {
	if a := s.App(id); a != nil {
		return access.TableOf(&a.Info)
	}
	return access.Table{}
}

// updateACL installs a changed copy of the ACL snapshot, if it stays within the limits.
func (s *State) updateACL(d *Delta, change func(b *access.Snapshot) Result) Result {
	b := *s.Access()
	b.Users, b.Grants = slices.Clone(b.Users), slices.Clone(b.Grants)
	if res := change(&b); res.Err != proto.ErrOK {
		return res
	}
	b.Revision = s.revision + 1
	switch {
	case len(b.Users) > maxUsers:
		return limitExceeded("there are %d users already, the maximum", maxUsers)
	case len(b.Grants) > maxGrants:
		return limitExceeded("there are %d grants already, the maximum: give rights to groups, or on prefixes of names", maxGrants)
	case len(proto.Marshal(nil, &b)) > maxBookBytes:
		return limitExceeded("users and grants would take more than %d bytes", maxBookBytes)
	}
	s.revision++
	s.book, d.Book = &b, true
	return Result{}
}

// SetTokens stores the key that signs HTTP tokens, unless there already is one.
type SetTokens struct {
	Key []byte `thrift:"1"`
}

func (c *SetTokens) apply(s *State, d *Delta) Result {
	if len(s.Access().Tokens) > 0 {
		return Result{}
	}
	return s.updateACL(d, func(b *access.Snapshot) Result {
		b.Tokens = c.Key
		return Result{}
	})
}

func (*SetTokens) tell(*State, *Delta) (kind, text string) { return "", "" }

func limitExceeded(format string, args ...any) Result {
	return Result{Err: proto.ErrInvalidParameters, Hint: fmt.Sprintf(format, args...)}
}

func findUser(b *access.Snapshot, name string) (int, bool) {
	return slices.BinarySearchFunc(b.Users, name, func(u access.User, name string) int { return strings.Compare(u.Name, name) })
}

// SetUser adds or changes a user. Unset fields keep their values.
type SetUser struct {
	Name      string      `thrift:"1"`
	Key       *access.Key `thrift:"2,opt"`
	SetGroups bool        `thrift:"3"`
	Groups    []string    `thrift:"4,opt"`
}

func (c *SetUser) apply(s *State, d *Delta) Result {
	return s.updateACL(d, func(b *access.Snapshot) Result {
		i, known := findUser(b, c.Name)
		if !known {
			b.Users = slices.Insert(b.Users, i, access.User{Name: c.Name})
		}
		u := &b.Users[i]
		if c.SetGroups {
			u.Groups = c.Groups
		}
		if c.Key != nil {
			b.Users[i].Key = c.Key
		}
		return Result{}
	})
}

func (c *SetUser) tell(*State, *Delta) (kind, text string) {
	var what []string
	if c.Key != nil {
		what = append(what, "a password")
	}
	if c.SetGroups {
		what = append(what, "the groups "+cmp.Or(strings.Join(c.Groups, ", "), "(none)"))
	}
	if what == nil {
		what = []string{"no password"}
	}
	return "access", fmt.Sprintf("user %s was given %s", c.Name, strings.Join(what, " and "))
}

// RemoveUser removes a user and its grants, so that a later user of that name inherits none.
type RemoveUser struct {
	Name string `thrift:"1"`
}

func (c *RemoveUser) apply(s *State, d *Delta) Result {
	return s.updateACL(d, func(b *access.Snapshot) Result {
		i, known := findUser(b, c.Name)
		if known {
			b.Users = slices.Delete(b.Users, i, i+1)
		}
		grants := len(b.Grants)
		b.Grants = slices.DeleteFunc(b.Grants, func(g access.Grant) bool { return g.To == c.Name })
		if !known && len(b.Grants) == grants {
			return Result{Err: proto.ErrObjectNotFound, Hint: fmt.Sprintf("there is no user %q", c.Name)}
		}
		return Result{}
	})
}

func (c *RemoveUser) tell(*State, *Delta) (kind, text string) {
	return "access", fmt.Sprintf("user %s was removed", c.Name)
}

// ChangeGrant grants some permissions and revokes others.
type ChangeGrant struct {
	To   string      `thrift:"1"` // as in access.Grant
	On   string      `thrift:"2"`
	Give proto.Right `thrift:"3"`
	Take proto.Right `thrift:"4"`
}

func (c *ChangeGrant) apply(s *State, d *Delta) Result {
	return s.updateACL(d, func(b *access.Snapshot) Result {
		i, known := slices.BinarySearchFunc(b.Grants, c, func(g access.Grant, c *ChangeGrant) int {
			if n := strings.Compare(g.To, c.To); n != 0 {
				return n
			}
			return strings.Compare(g.On, c.On)
		})
		switch {
		case !known && c.Give&^c.Take == 0:
			return Result{Err: proto.ErrObjectNotFound, Hint: fmt.Sprintf("%s has no rights on %s", toWords(c.To), onWords(c.On))}
		case !known:
			b.Grants = slices.Insert(b.Grants, i, access.Grant{To: c.To, On: c.On})
		}
		g := &b.Grants[i]
		if g.Rights = (g.Rights | c.Give) &^ c.Take; g.Rights == 0 {
			b.Grants = slices.Delete(b.Grants, i, i+1)
		}
		return Result{}
	})
}

func (c *ChangeGrant) tell(*State, *Delta) (kind, text string) {
	verb, rights := "was granted", c.Give
	if rights == 0 {
		verb, rights = "has lost", c.Take
	}
	what := strings.Join(access.Words(rights), ", ")
	if rights&access.AllRights == access.AllRights {
		what = "all rights"
	}
	return "access", fmt.Sprintf("%s %s %s on %s", toWords(c.To), verb, what, onWords(c.On))
}

func toWords(to string) string {
	if group, ok := strings.CutPrefix(to, access.GroupMark); ok {
		return "group " + group
	}
	if to == access.Everyone {
		return "everyone"
	}
	if strings.HasPrefix(to, access.ClusterMark) {
		return to
	}
	return "user " + to
}

func onWords(on string) string {
	switch {
	case on == access.TheCluster:
		return "the cluster"
	case on == "*":
		return "all tables"
	case strings.HasSuffix(on, "*"):
		return "tables " + on
	}
	return "table " + on
}

// SetRanger replaces the Ranger policies.
type SetRanger struct {
	Policies *access.Ranger `thrift:"1,opt"`
}

func (c *SetRanger) apply(s *State, d *Delta) Result {
	return s.updateACL(d, func(b *access.Snapshot) Result {
		b.Ranger = c.Policies
		return Result{}
	})
}

func (c *SetRanger) tell(*State, *Delta) (kind, text string) {
	if c.Policies == nil {
		return "access", "Ranger policies are off; grants apply"
	}
	return "access", fmt.Sprintf("version %d of Ranger's policies is in force", c.Policies.Version)
}
