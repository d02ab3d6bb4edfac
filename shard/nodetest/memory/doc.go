// Package memory tests that requests, replies, transactions and scripts stay within the memory
// budget of a replica server.
package memory
