package reference

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/netcore/clusterversion"
)

// pagesIn lists the manual's pages in the given folders, by their path from the project's root.
func pagesIn(t *testing.T, folders ...string) []string {
	return slices.DeleteFunc(projectFiles(t), func(file string) bool {
		return path.Ext(file) != ".md" || !slices.Contains(folders, strings.TrimPrefix(path.Dir(file), "conf/docs/"))
	})
}

// lookupPages are lists that readers search, so they have no single task.
var lookupPages = []string{"problems.md", "troubleshooting.md", "old-releases.md", "threat-model.md", "differences.md"}

const maxIntroWords = 90

var (
	exampleStart  = regexp.MustCompile("\n\n(    \\S|```)")
	section       = regexp.MustCompile(`(?m)^## .*$`)
	limitsHeading = regexp.MustCompile(`(?im)^#+ (\w+ )?(limits|limitations|restrictions)$`)
)

// structureFaults lists the ways in which a guide departs from "task, example, ..., limits".
func structureFaults(text string) (faults []string) {
	if at := exampleStart.FindStringIndex(text); at == nil {
		faults = append(faults, "it has no example")
	} else if n := len(strings.Fields(text[:at[0]])); n > maxIntroWords {
		faults = append(faults, fmt.Sprintf("its first example comes after %d words; the limit is %d", n, maxIntroWords))
	}
	sections := section.FindAllString(text, -1)
	if len(limitsHeading.FindAllString(text, -1)) != 1 || len(sections) == 0 || sections[len(sections)-1] != "## Limits" {
		faults = append(faults, `it must end with its only section "## Limits"`)
	}
	return faults
}

func TestGuidesOpenWithAnExampleAndEndWithLimits(t *testing.T) {
	for _, page := range pagesIn(t, "develop", "operate", "migrate") {
		if slices.Contains(lookupPages, path.Base(page)) {
			continue
		}
		for _, fault := range structureFaults(read(t, page)) {
			t.Errorf("%s: %s", page, fault)
		}
	}
}

func TestStructureFaultsAreFound(t *testing.T) {
	const example, limits = "\n\n    GET k\n", "\n## Limits\n"
	for text, want := range map[string]int{
		"# Title" + example + limits: 0,
		"# Title" + limits:           1,
		"# Title" + strings.Repeat(" word", maxIntroWords) + example + limits: 1,
		"# Title" + example:                                   1,
		"# Title" + example + limits + "\n## More\n":          1,
		"# Title" + example + "\n### Other limits\n" + limits: 1,
	} {
		if faults := structureFaults(text); len(faults) != want {
			t.Errorf("%q: %q, want %d faults", text, faults, want)
		}
	}
}

// versionPages are the only pages for users that may name a cluster version or an earlier release.
var versionPages = []string{"conf/docs/reference/cluster-versions.md", "conf/docs/operate/old-releases.md"}

// versionConditions returns the phrases that tie a statement to a cluster version or to an earlier
// release. It ignores the versions of other products, and the number of the current release.
func versionConditions(text string) []string {
	phrases := []string{
		`cluster version \d`,
		`\b(from|before|below|since|until|needs?|requires?|finaliz\w+) version \d\b([^.]|\.\s|\.$)`,
		`\b(of|from|runs?|by) (an |the )?(earlier|older) (release|shell)s?\b`,
	}
	for v := clusterversion.Initial; v < clusterversion.Latest; v++ {
		phrases = append(phrases, `(^|[^\d.v])`+regexp.QuoteMeta(clusterversion.Describe(v).Release)+`\b`)
	}
	phrases = append(phrases, `\b(from|before|since) (release )?`+regexp.QuoteMeta(clusterversion.Describe(clusterversion.Latest).Release))
	plain := strings.Join(strings.Fields(markdownLink.ReplaceAllString(text, "")), " ")
	return regexp.MustCompile("(?i)"+strings.Join(phrases, "|")).FindAllString(plain, -1)
}

func TestOnlyVersionPagesHaveVersionConditions(t *testing.T) {
	for _, page := range pagesIn(t, ".", "conf/docs", "start", "concepts", "develop", "operate", "migrate", "reference") {
		if found := versionConditions(read(t, page)); found != nil && !slices.Contains(versionPages, page) {
			t.Errorf("%s has the version conditions %q; they belong in %s", page, found, strings.Join(versionPages, " or "))
		}
	}
}

func TestVersionConditionsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"It needs [cluster\nversion](upgrades.md) 6.":              1,
		"From version 7 on. Both clusters need version 6.":         2,
		"Servers before 1.3.0, or a server of an earlier release.": 2,
		"A backup from version 2.0, at 10.1.0.0, of Django 5.1.0.": 0,
		"`finalize_upgrade` raises the cluster version.":           0,
	} {
		if found := versionConditions(text); len(found) != want {
			t.Errorf("%q: %q, want %d conditions", text, found, want)
		}
	}
}
