// Package tablecmd has the shell commands for tables: creation, settings, splits, merges and
// layout changes.
package tablecmd
