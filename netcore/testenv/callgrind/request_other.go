//go:build !amd64 && !arm64

package callgrind

func request(*arguments) uintptr { return 0 }
