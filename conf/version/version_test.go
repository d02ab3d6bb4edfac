package version

import (
	"fmt"
	"regexp"
	"testing"

	"pegasus/netcore/clusterversion"
)

func TestNumber(t *testing.T) {
	if newest := clusterversion.Describe(clusterversion.Latest).Release; semver(Number()) < semver(newest) {
		t.Errorf("a plain build reports %s, and its cluster version needs %s", Number(), newest)
	}
	defer func() { given = "" }()
	given = "v2.0.0"
	if got := Line("pegasus-x"); !regexp.MustCompile(`^pegasus-x 2\.0\.0 \(commit \w+, go\S+, linux/\w+\)$`).MatchString(got) {
		t.Error(got)
	}
}

// semver makes a release number sortable. A malformed one comes first.
func semver(number string) string {
	var major, minor, patch int
	if _, err := fmt.Sscanf(number, "%d.%d.%d", &major, &minor, &patch); err != nil {
		return ""
	}
	return fmt.Sprintf("%05d%05d%05d", major, minor, patch)
}
