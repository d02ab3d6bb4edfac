//go:build amd64 || arm64

package callgrind

// request executes a sequence of instructions that has no effect on a processor, and that Valgrind
// takes for a client request. It is in assembly, because only package rocks may use cgo.
//
//go:noescape
func request(args *arguments) uintptr
