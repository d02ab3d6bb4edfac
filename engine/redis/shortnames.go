package redis

// shortNames finds most commands without the cost of a map, which every command pays at the port
// and at the primary. It has names of up to 16 letters, and leaves out those that collide.
var shortNames [1 << shortNameBits]struct {
	packed  packedName
	command *Command
}

const (
	shortNameBits = 11
	maxShortName  = 16
)

type packedName struct{ high, low uint64 }

// packName returns a short name in lower case, and its index in shortNames. Only a letter becomes
// a letter, and no byte becomes 0.
func packName(name []byte) (packed packedName, index int) {
	for _, c := range name {
		packed = packedName{packed.high<<8 | packed.low>>56, packed.low<<8 | uint64(c|0x20)}
	}
	return packed, int((packed.high + packed.low) * 0x9e3779b97f4a7c15 >> (64 - shortNameBits))
}

func addShortName(c *Command) {
	for _, letter := range []byte(c.Name) {
		if letter < 'a' || letter > 'z' {
			return
		}
	}
	if packed, i := packName([]byte(c.Name)); len(c.Name) <= maxShortName && shortNames[i].command == nil {
		shortNames[i].packed, shortNames[i].command = packed, c
	}
}

// findShortName returns nil if the name has to be looked up in the map.
func findShortName(name []byte) *Command {
	if len(name) > maxShortName {
		return nil
	}
	if packed, i := packName(name); shortNames[i].packed == packed {
		return shortNames[i].command
	}
	return nil
}
