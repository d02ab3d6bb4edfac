package filecmd

import "pegasus/clientlib/internal/shell/cli"

// ServersMaxWrite returns limits.max_write of the replica servers. known is false if it returns
// the default instead, because ask is false or no server has answered.
func ServersMaxWrite(c *cli.Call, ask bool) (bytes int, known bool) {
	if !ask {
		return defaultMaxWrite, false
	}
	var unknown error
	read, _ := maxWrite(c, "", &unknown) // only a given value can be invalid
	bytes = read()
	return bytes, unknown == nil
}
