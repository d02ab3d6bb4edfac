// Package shell tests the shell's commands and the manual's examples on real clusters.
package shell
