package clientlib

import (
	"errors"
	"maps"
	"slices"
)

var errMoved = errors.New("the server has a new IP address")

// dropMovedServers closes the connections to named servers that have changed their IP address.
// Such a connection may have been made to the old address, which another server can have by now.
func (c *Client) dropMovedServers() {
	c.mu.Lock()
	nodes := slices.Collect(maps.Values(c.nodes))
	c.mu.Unlock()
	for _, n := range nodes {
		n.dropIfMoved()
	}
}

func (n *node) dropIfMoved() {
	cn := n.conn.Load()
	if cn == nil || !cn.ownAddress.IsValid() {
		return
	}
	if now := n.client.opt.dialer.OwnAddress(n.address); now.IsValid() && now != cn.ownAddress {
		cn.fail(errMoved)
	}
}
