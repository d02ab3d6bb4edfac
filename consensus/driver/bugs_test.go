package driver

import (
	"os"
	"reflect"
	"regexp"
	"slices"
	"testing"
)

// A step that is added to a task needs a planted bug, which `make planted` must then find.
func TestEveryStepHasPlantedBug(t *testing.T) {
	bugs := map[Task][]Step{}
	for _, o := range omissions {
		if !slices.Contains(taskSteps[o.task], o.step) {
			t.Errorf("%v leaves out step %d, which task %d does not have", o.bug, o.step, o.task)
		}
		bugs[o.task] = append(bugs[o.task], o.step)
	}
	for task := None + 1; int(task) < len(taskSteps); task++ {
		for _, step := range taskSteps[task] {
			if !slices.Contains(bugs[task], step) {
				t.Errorf("no planted bug leaves step %d out of task %d; add one to omissions", step, task)
			}
		}
	}
}

// Each method M of Host needs a planted bug SkipM in the code that calls it.
func TestEveryHostDutyHasPlantedBug(t *testing.T) {
	var source []byte
	for _, name := range []string{"host.go", "claims.go"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		source = append(source, text...)
	}
	host := reflect.TypeFor[Host]()
	for i := range host.NumMethod() {
		duty := host.Method(i).Name
		if !regexp.MustCompile(`plantedbug\.Is\(consensus\.Skip` + duty + `\)`).Match(source) {
			t.Errorf("no planted bug leaves out Host.%s; add consensus.Skip%s", duty, duty)
		}
	}
}
