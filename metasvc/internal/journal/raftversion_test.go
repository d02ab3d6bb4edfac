package journal

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// reviewedRaft is the version of hashicorp/raft whose source this package was checked against. A
// comment names it wherever the code relies on undocumented behaviour.
const reviewedRaft = "v1.7.3"

func TestRaftVersionWasReviewed(t *testing.T) {
	const module = "github.com/hashicorp/raft"
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var dependent []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") && bytes.Contains(text, []byte(reviewedRaft)) {
			dependent = append(dependent, file)
		}
	}
	if len(dependent) == 0 {
		t.Errorf("no comment names %s: update the comments together with reviewedRaft", reviewedRaft)
	}
	out, err := exec.Command("go", "list", "-m", module).Output() // it also shows a replacement
	if err != nil {
		t.Fatal(err)
	}
	if used := strings.TrimSpace(string(out)); used != module+" "+reviewedRaft {
		t.Errorf("the build uses %s, but these files of metasvc/internal/journal rely on internals of %s: %s\n"+
			"Check them against the new source, then update their comments and reviewedRaft.", used, reviewedRaft, strings.Join(dependent, ", "))
	}
}
