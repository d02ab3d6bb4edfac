package onebox

import (
	"fmt"
	"os"
	"regexp"
)

// movable follows a redis.listen that a start may change.
const movable = " # or the next free port, unless this comment is removed"

var movableListen = regexp.MustCompile(`(?m)^listen = "(127\.0\.0\.1:\d+)"` + movable + `$`)

// moveRedisPorts gives the next free port to each stopped server whose movable Redis port is taken.
// Nothing else in a cluster stores these ports.
func (c *Cluster) moveRedisPorts() error {
	chosen := map[int]bool{}
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.Config())
		if err != nil {
			return err
		}
		line := movableListen.FindSubmatch(text)
		if line == nil || n.PID() != 0 {
			continue
		}
		configured := portOf(string(line[1]))
		port := configured
		for port < lastFreePort && (chosen[port] || !bindable(port)) {
			port++
		}
		chosen[port] = true
		if port == configured {
			continue
		}
		fmt.Fprintf(c.progress, "%-9s uses the Redis port %d, because %d is taken\n", n.Name, port, configured)
		text = movableListen.ReplaceAll(text, fmt.Appendf(nil, "listen = %q%s", address(loopback, port), movable))
		if err := os.WriteFile(n.Config(), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
