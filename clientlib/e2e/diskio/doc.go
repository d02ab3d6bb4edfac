// Package diskio tests on real clusters that event loops neither perform disk I/O nor wait for it.
package diskio
