// Package restart tests what a replica server keeps when it stops, is killed, or starts with
// damaged or missing files.
package restart
