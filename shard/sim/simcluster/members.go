package simcluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"pegasus/clientlib/admin"
)

// metas returns Cluster.Metas to a goroutine that does not change them.
func (c *Cluster) metas() []*Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Metas
}

// NewMeta appends a server to Metas that joins the group when it is started and added.
func (c *Cluster) NewMeta() *Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.addServer("meta", int(c.Metas[0].IP.As4()[2]), len(c.Metas)+len(c.retired))
	s.joins = true
	c.Metas = append(slices.Clip(c.Metas), s)
	return s
}

// RetireMeta takes a server out of Metas, and so out of the configuration of later processes.
func (c *Cluster) RetireMeta(s *Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Metas = slices.DeleteFunc(slices.Clone(c.Metas), func(m *Server) bool { return m == s })
	c.retired = append(c.retired, s)
}

// ReplaceMeta runs the next step that replaces a member with a running NewMeta, and returns nil
// once the group has changed. It is a function for Await.
func (c *Cluster) ReplaceMeta(ctx context.Context, old, successor *Server) error {
	members, err := c.Admin.MetaMembers(ctx)
	find := func(s *Server) int {
		return slices.IndexFunc(members, func(m admin.MetaMember) bool { return m.Address == s.Address() })
	}
	switch i := find(successor); {
	case err != nil:
	case i < 0:
		_, err = c.Shell(ctx, "meta_add", successor.Address(), successor.address(raftPort))
	case members[i].Ill():
		err = fmt.Errorf("%s is %s", successor.Name, members[i].State)
	case find(old) >= 0:
		_, err = c.Shell(ctx, "meta_remove", old.Address(), "--yes")
	default:
		return nil
	}
	return errors.Join(fmt.Errorf("the members are %v", members), err)
}
