// Package protocol tests what a replica server says on its connections: to clients, also to hostile
// ones, over HTTP, and to the meta servers.
package protocol
