// Package damagetest has only a system test. It runs a cluster in one process, damages each kind of
// file that it finds on one server, and checks that nothing acknowledged is lost or read stale.
package damagetest
