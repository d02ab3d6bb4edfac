// Package redis runs clients of Redis against a real cluster: go-redis, and those of Python, Node
// and Java and the tools of Redis where they can be installed. It is a module of its own, so that
// nobody else needs them.
package redis
