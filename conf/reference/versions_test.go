package reference

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// gate is a constant of package clusterversion, with the two parts of its comment.
type gate struct {
	version          proto.ClusterVersion
	feature, without string
}

func gates(t *testing.T) (all []gate) {
	file, err := parser.ParseFile(token.NewFileSet(), testenv.Root("netcore/clusterversion/gates.go"), nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		name := spec.Names[0].Name
		version, err := strconv.Atoi(strings.TrimPrefix(fmt.Sprint(spec.Values[0]), "v"))
		text, described := strings.CutPrefix(strings.Join(strings.Fields(spec.Doc.Text()), " "), name+" gates ")
		if err != nil || !described {
			t.Fatalf(`%s: want a value such as v7, and a comment that begins with "%[1]s gates"`, name)
		}
		feature, without, _ := strings.Cut(strings.TrimSuffix(text, "."), ". Without it, ")
		all = append(all, gate{proto.ClusterVersion(version), feature, without})
	}
	return all
}

func TestClusterVersions(t *testing.T) {
	var s Section
	s.Table("version", "feature", "below that version")
	for _, g := range slices.SortedStableFunc(slices.Values(gates(t)), func(a, b gate) int { return cmp.Compare(b.version, a.version) }) {
		s.Row(fmt.Sprint(g.version), g.feature, g.without)
	}
	s.Check(t, "cluster-versions.md")
}

// .ci/upgrade-test reads these rows.
func TestEveryReleaseIsListed(t *testing.T) {
	page := read(t, "conf/docs/reference/cluster-versions.md")
	for v := clusterversion.Initial; v <= clusterversion.Latest; v++ {
		row := fmt.Sprintf(`(?m)^\| %s \|[ 0-9a-f]+\| %d \|$`, regexp.QuoteMeta(clusterversion.Describe(v).Release), v)
		if !regexp.MustCompile(row).MatchString(page) {
			t.Errorf("the table of releases has no row %s", row)
		}
	}
}
