package prometheus

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// clusterLabels are the target labels that tell clusters apart.
var clusterLabels = []string{"cluster", "namespace"}

// noServerSeen is the one term that needs no cluster: it holds only if there is none.
const noServerSeen = `absent(last_over_time({__name__=~"pegasus_meta_leading|pegasus_build_info"}[1d]))`

func TestEveryRuleKeepsTheCluster(t *testing.T) {
	t.Parallel()
	list := expressions(t)
	if want := strings.Count(read(t, "alerts.yml"), "expr:"); len(list) != want {
		t.Fatalf("found %d of %d expressions", len(list), want)
	}
	for _, expr := range list {
		if found := clusterMerges(strings.ReplaceAll(expr, noServerSeen, "0")); found != nil {
			t.Errorf("%v must keep the labels %v in:\n%s", found, clusterLabels, expr)
		}
	}
}

func TestClusterMergesAreFound(t *testing.T) {
	t.Parallel()
	for expr, want := range map[string]string{
		`a > b unless c and ignoring (shard) sum_over_time(d[5m])`:            "",
		`sum by (namespace, table, cluster) (a) / sum without (instance) (b)`: "",
		`topk(3, rate(a[5m])) by (cluster, namespace)`:                        "",
		`a * on (cluster, namespace, job) group_left (leader) b`:              "",
		`a{by="sum(", on='absent(x)'} # max(a)`:                               "",
		`label_replace(a, "host", "$1", "cluster", "(.*)")`:                   "",

		`max(a)`:                                  "max",
		`SUM BY (table) (a)`:                      "sum",
		`sum by (cluster) (a)`:                    "sum",
		`sum by (cluster_name, namespace) (a)`:    "sum",
		`count(rate(a[5m])) by (namespace)`:       "count",
		`avg without (namespace) (a)`:             "avg",
		`sum(max by (cluster, namespace) (a))`:    "sum",
		`sum(max(a) by (cluster, namespace))`:     "sum",
		`sum by (cluster, namespace) (min(a))`:    "min",
		`a unless on () b`:                        "on",
		`a and on (job, instance) b`:              "on",
		`a / ignoring (cluster) b`:                "ignoring",
		`absent(a) or absent_over_time(a[5m])`:    "absent absent_over_time",
		`a > scalar(b) or vector(0)`:              "scalar vector",
		`label_replace(a, "cluster", "", "", "")`: "label_replace",
	} {
		if got := strings.Join(clusterMerges(expr), " "); got != want {
			t.Errorf("%s: found %q, want %q", expr, got, want)
		}
	}
}

func TestEveryPanelSelectsTheCluster(t *testing.T) {
	t.Parallel()
	selector := regexp.MustCompile(`\b(?:pegasus|process|go)_\w+(?:\{[^}]*\})?`)
	for title, queries := range dashboard(t) {
		for _, s := range selector.FindAllString(strings.Join(queries, "\n"), -1) {
			for _, label := range clusterLabels {
				if !strings.Contains(s, label+`=~"$`+label+`"`) {
					t.Errorf("panel %q: %s ignores the variable %s", title, s, label)
				}
			}
		}
	}
}

// promQLToken matches a string, a comment, a word or any other character.
var promQLToken = regexp.MustCompile(`"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|#.*|[\w:]+|\S`)

// clusterMerges returns the operators and functions of a PromQL expression that drop or ignore one
// of the clusterLabels.
func clusterMerges(expr string) (found []string) {
	tokens := slices.DeleteFunc(promQLToken.FindAllString(expr, -1), func(s string) bool { return s[0] == '#' })
	for i, token := range tokens {
		word, rest := strings.ToLower(token), tokens[i+1:]
		if len(rest) == 0 || !slices.Contains([]string{"(", "by", "without"}, strings.ToLower(rest[0])) {
			continue
		}
		keeps := true
		switch word {
		case "sum", "min", "max", "avg", "group", "count", "count_values", "stddev", "stdvar", "quantile",
			"topk", "bottomk", "limitk", "limit_ratio":
			if rest[0] == "(" { // the clause may follow the arguments
				_, rest = arguments(rest)
			}
			keeps = clauseKeepsCluster(rest)
		case "on", "ignoring":
			keeps = clauseKeepsCluster(tokens[i:])
		case "absent", "absent_over_time", "scalar", "vector":
			keeps = false
		case "label_replace", "label_join":
			args, _ := arguments(rest)
			keeps = !slices.Contains(clusterLabels, args[1])
		}
		if !keeps {
			found = append(found, word)
		}
	}
	return found
}

// clauseKeepsCluster reports whether the tokens begin with a clause such as `by (a, b)` that keeps
// all clusterLabels.
func clauseKeepsCluster(tokens []string) bool {
	if len(tokens) == 0 {
		return false
	}
	keyword := strings.ToLower(tokens[0])
	includes := keyword == "by" || keyword == "on"
	if !includes && keyword != "without" && keyword != "ignoring" {
		return false
	}
	listed, _ := arguments(tokens[1:])
	return !slices.ContainsFunc(clusterLabels, func(label string) bool { return slices.Contains(listed, label) != includes })
}

// arguments splits the parenthesized list that the tokens begin with, and returns the rest.
func arguments(tokens []string) (args, rest []string) {
	depth, start := 0, 1
	for i, token := range tokens {
		switch token {
		case "(", "{":
			depth++
		case ")", "}":
			depth--
		}
		if depth == 0 || depth == 1 && token == "," {
			args, start = append(args, strings.Trim(strings.Join(tokens[start:i], ""), `"'`)), i+1
		}
		if depth == 0 {
			return args, tokens[i+1:]
		}
	}
	return args, nil
}

// expressions are the queries of the alerts.
func expressions(t *testing.T) (list []string) {
	t.Helper()
	for _, m := range regexp.MustCompile(`(?m)^ {8}expr: (?:\|\n((?: {10}.*\n)+)|(.+)$)`).FindAllStringSubmatch(read(t, "alerts.yml"), -1) {
		list = append(list, m[1]+m[2])
	}
	return list
}

// dashboard returns the queries of the panels by title.
func dashboard(t *testing.T) map[string][]string {
	t.Helper()
	var d struct {
		Panels []struct {
			Title   string
			Type    string
			ID      int
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "../grafana/pegasus.json")), &d); err != nil {
		t.Fatal(err)
	}
	queries := map[string][]string{}
	for _, p := range d.Panels {
		if p.Type == "row" {
			continue
		}
		if len(p.Targets) == 0 || queries[p.Title] != nil {
			t.Errorf("panel %q has no query, or a title that another one has", p.Title)
		}
		for _, target := range p.Targets {
			queries[p.Title] = append(queries[p.Title], target.Expr)
		}
	}
	return queries
}
