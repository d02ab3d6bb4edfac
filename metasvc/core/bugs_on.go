//go:build pacbugs

package core

import "pegasus/metasvc/core/control"

// Bugs lists the bugs that can be planted in the leader and its controllers.
var Bugs = control.Bugs

// BackupBugs lists those that show only in backups.
var BackupBugs = control.BackupBugs

// VersionBugs lists those that show only during an upgrade.
var VersionBugs = control.VersionBugs

// NetworkBugs lists those that show under partial network faults.
var NetworkBugs = control.NetworkBugs

// Plant builds a bug into every Core of the process; "" removes it.
func Plant(b control.Bug) { control.Plant(b) }
