package conf

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
)

// reference matches the only form in which an address can refer to an environment variable. No host
// has such a name, so every usable address is left unchanged.
var reference = regexp.MustCompile(`\$\{\w+\}`)

// fillAddress replaces each ${NAME} in an address by that environment variable, so that servers
// started from one template, such as the pods of Kubernetes, can share a file.
func fillAddress(address string) (string, error) {
	missing := ""
	full := reference.ReplaceAllStringFunc(address, func(ref string) string {
		value := os.Getenv(ref[2 : len(ref)-1])
		if value == "" && missing == "" {
			missing = ref
		}
		if ip, err := netip.ParseAddr(value); err == nil && ip.Is6() && !strings.Contains(address, "[") {
			return "[" + value + "]"
		}
		return value
	})
	if missing != "" {
		return "", fmt.Errorf("%q: %s is not set in the environment, or empty", address, missing)
	}
	return full, nil
}
