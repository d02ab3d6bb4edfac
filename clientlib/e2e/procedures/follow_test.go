package procedures

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/conf/onebox"
	"pegasus/conf/reference"
	"pegasus/conf/testcluster/netlab"
	"pegasus/netcore/testenv"
)

// inGate are the procedures of `make test-system`, which may take two minutes together.
// `make faults` runs all.
var inGate = []string{uninstalled, "integrity.md#when-every-copy-is-damaged", "split.md#split-a-table"}

// uninstalled is the procedure that begins with empty hosts.
const uninstalled = "deployment.md#deployment"

// follow deploys a site, starts its load, calls steps, and ends with Site.Verify. name is a key of
// reference.Procedures. It must be a literal, because TestEveryProcedureHasATest looks for it.
//
// steps calls Step for each step in turn, and takes each piece of the step's code with Code or
// Skip. The test fails if it leaves out a step or a piece.
func follow(t *testing.T, name string, o site.Options, steps func(s *site.Site, p *procedure)) {
	t.Helper()
	if os.Getenv("PEGASUS_FAULTS_SECONDS") == "" && !slices.Contains(inGate, name) {
		t.Skip("runs in make faults")
	}
	p := &procedure{t: t, name: name, steps: reference.Procedures(t)[name], taken: map[string]bool{}}
	if p.steps == nil {
		t.Fatalf("the manual has no procedure %s", name)
	}
	t.Parallel()
	onebox.Program(t, "conf/pegasus-onebox")
	if !netlab.Isolate(t) {
		return
	}
	s := site.New(t, o)
	if name != uninstalled {
		s.Deploy()
		s.Load.Start()
	}
	steps(s, p)
	p.endStep()
	if p.number < len(p.steps) {
		t.Errorf("%s: step %d is left out", name, p.number+1)
	}
	t.Log("the final checks")
	s.Verify()
}

// procedure tracks a test's way through the steps of a page.
type procedure struct {
	t      *testing.T
	name   string
	steps  reference.Procedure
	number int             // of the current step; 0 before the first
	taken  map[string]bool // the code of that step that the test has used
}

// Step begins the next step.
func (p *procedure) Step(number int) {
	p.t.Helper()
	p.endStep()
	if number != p.number+1 || number > len(p.steps) {
		p.t.Fatalf("%s has %d steps; the test goes from step %d to %d", p.name, len(p.steps), p.number, number)
	}
	p.t.Log("step", number)
	p.number = number
	clear(p.taken)
}

func (p *procedure) endStep() {
	p.t.Helper()
	if p.number == 0 {
		return
	}
	for _, code := range p.steps[p.number-1] {
		if !p.taken[code] {
			p.t.Errorf("%s, step %d: %q is left out", p.name, p.number, code)
		}
	}
}

var exampleAddress = regexp.MustCompile(`\b10\.0\.0\.(\d)\b`)

// Code returns the piece of the current step that equals text, or else the first that contains it.
// oldnew are pairs of a placeholder and its value. The address 10.0.0.N becomes the host dbN.
func (p *procedure) Code(text string, oldnew ...string) string {
	p.t.Helper()
	code := p.find(p.steps[p.number-1], text)
	p.taken[code] = true
	return substitute(code, oldnew)
}

// Elsewhere is Code for the whole page, such as the example to which a step refers.
func (p *procedure) Elsewhere(text string, oldnew ...string) string {
	p.t.Helper()
	name, _, _ := strings.Cut(p.name, "#")
	page, err := os.ReadFile(testenv.Root("conf/docs/operate", name))
	testenv.Must(p.t, err)
	return substitute(p.find(reference.CodeIn(string(page)), text), oldnew)
}

func (p *procedure) find(pieces []string, text string) string {
	p.t.Helper()
	i := slices.Index(pieces, text)
	if i < 0 {
		i = slices.IndexFunc(pieces, func(code string) bool { return strings.Contains(code, text) })
	}
	if i < 0 {
		p.t.Fatalf("%s, step %d: no %q in %q", p.name, p.number, text, pieces)
	}
	return pieces[i]
}

func substitute(code string, oldnew []string) string {
	code = strings.TrimPrefix(strings.TrimPrefix(code, "$ "), "> ") // prompts
	return exampleAddress.ReplaceAllString(strings.NewReplacer(oldnew...).Replace(code), "db$1")
}

// Skip accepts pieces of the current step that are nothing to run: names, or the commands of an
// alternative that does not apply.
func (p *procedure) Skip(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.Code(text)
	}
}
