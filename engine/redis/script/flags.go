package script

import "slices"

// Flags are those that a script or function declares.
type Flags uint8

// The flags that have an effect, at their positions in flagNames.
const (
	NoWrites  Flags = 1 << 0
	NoCluster Flags = 1 << 3
)

var flagNames = []string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// flagNamed returns 0 for an unknown name.
func flagNamed(name string) Flags {
	if i := slices.Index(flagNames, name); i >= 0 {
		return 1 << i
	}
	return 0
}

// Names returns the names of the flags.
func (f Flags) Names() (names []string) {
	for i, name := range flagNames {
		if f&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}
