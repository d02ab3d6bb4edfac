package proto

import "strings"

// EnvLocalReads is the table setting that lets secondaries answer linearizable reads. It needs
// cluster version 8.
const EnvLocalReads = "replica.local_reads"

// LocalReads reports whether EnvLocalReads is on.
func (a *AppInfo) LocalReads() bool { return strings.EqualFold(a.Envs[EnvLocalReads], "true") }
