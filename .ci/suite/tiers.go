package main

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// The folder and the build tag of a test select its tier.
const (
	e2e      = "clientlib/e2e"
	tour     = e2e + "/tour"
	released = "clientlib/released"
	interop  = "clientlib/interop"
	browser  = "metasvc/console/browser"

	nodeTests = "shard/nodetest" // its packages have only tests, which run the loops of shard
)

var (
	// manual tests do nothing without a flag or a variable, which other make targets pass.
	manual = map[string][]string{
		"engine/rocks":        {"TestCrashChild"},
		"metasvc/core":        {"TestScale", "TestScaleOfDaemon", "TestScaleOfJobs", "TestScaleOfLeader"},
		"shard/sim":           {"TestFreshSeeds", "TestSeed", "TestSteps"},
		"shard/sim/dupsim":    {"TestFreshSeeds", "TestSeed"},
		"shard/sim/serversim": {"TestFreshSeeds", "TestSeed"},
		"shard/sim/txnsim":    {"TestFreshSeeds", "TestSeed"},
	}

	// longest packages start first, so that none of them runs alone at the end.
	longest = []string{
		"shard", "engine/rocks", "shard/sim", "shard/sim/serversim", "metasvc", "metasvc/internal/journal", "engine/redis", "netcore/loop", "shard/internal/copies/transfer",
		nodeTests + "/protocol", nodeTests + "/restart", e2e + "/faults", e2e + "/keymoves", "perf/scenario", "conf",
		"shard/damagetest", "shard/redisserver", nodeTests + "/memory", "shard/internal/storage/recovery", e2e + "/shell",
	}

	// shared packages start no goroutine, but their objects are handed between goroutines.
	shared = []string{
		"shard", "netcore/access/audit", "netcore/httpfront", "netcore/loop/mailbox", "netcore/peer", "shard/internal/request/logwriter",
		"shard/internal/request/readlane", "shard/redisserver", "shard/internal/network/transport",
	}
)

func (t test) isSystem() bool {
	return t.module == "." && (t.tag == tagSystem || t.within(e2e) && !t.within(tour))
}

func (t test) isQuick() bool { return t.module == "." && !t.isSystem() }

// isHeavy reports whether a system test loads servers fully or compiles programs. It does not run
// beside the subjects with short leases.
func (t test) isHeavy() bool {
	return t.folder == "conf" || t.folder == "clientlib" ||
		t.within(e2e+"/keymoves", e2e+"/files", "perf", "engine", "clientlib/tabular", "shard/sim")
}

// checksStores reports whether a test checks RocksDB's behaviour or files in its own process.
func (t test) checksStores() bool {
	return t.within("engine/rocks", "engine/rrdb", "shard/bulkfiles", "shard/damagetest", "shard/internal/copies", "shard/internal/storage")
}

// needsRaceDetector leaves out RocksDB, whose threads are invisible to the detector.
func (t test) needsRaceDetector() bool {
	return t.module == "." && t.tag != tagPlanted && (t.concurrent || slices.Contains(shared, t.folder) || t.within(nodeTests)) &&
		!t.within(".ci", "conf", "perf", e2e, released, "shard/sim", "engine/rocks", "engine/internal/enginetest")
}

// phase is a list of jobs, of which so many run side by side. Phases run one after the other.
type phase struct {
	name  string
	width int
	jobs  []job
}

// plan returns the phases of some tiers. run and subject narrow them, unless they are empty.
func plan(all tests, tiers []string, run, subject string) (phases []phase, err error) {
	top, subtests, _ := strings.Cut(run, "/")
	names, err := regexp.Compile(top)
	if err != nil {
		return nil, fmt.Errorf("RUN=%s: %w", run, err)
	}
	selected := all.where(func(t test) bool {
		return names.MatchString(t.name) && (run != "" || !slices.Contains(manual[t.folder], t.name))
	})
	if subject != "" {
		if selected = selected.where(in(path.Join(e2e, subject), path.Clean(subject))); len(selected) == 0 && run == "" {
			return nil, fmt.Errorf("SUBJECT=%s: want a folder with tests, such as engine/redis, or one of: %s", subject, subjects(all))
		}
	}
	for _, tier := range tiers {
		more, err := phasesOf(tier, selected, cmp.Or(top, "."))
		if err != nil {
			return nil, err
		}
		for _, p := range more {
			for i := range p.jobs {
				p.jobs[i].subtests = subtests
			}
			if len(p.jobs) > 0 {
				phases = append(phases, p)
			}
		}
	}
	if len(phases) == 0 {
		return nil, fmt.Errorf("no test of %s matches RUN=%s SUBJECT=%s", strings.Join(tiers, ", "), run, subject)
	}
	return phases, nil
}

func subjects(all tests) string {
	var names []string
	for _, t := range all.where(in(e2e)).where(test.isSystem) {
		names = append(names, path.Base(t.folder))
	}
	return strings.Join(slices.Compact(names), ", ")
}

// phasesOf arranges the tests of a tier. A cluster test waits for about half of its time, so a few
// per processor use the machine fully. More starve servers until they lose their leases.
func phasesOf(tier string, all tests, names string) ([]phase, error) {
	cores := runtime.GOMAXPROCS(0)
	planted, quick := all.where(test.isQuick).split(func(t test) bool { return t.tag == tagPlanted })
	clusters, unit := quick.split(in(tour, released))
	// The packages with manual tests need a list of the others.
	listed, whole := unit.split(func(t test) bool { return manual[t.folder] != nil })
	wholeJobs := job{quick: true, short: true, parallel: 2 * cores, names: names}.together(whole)
	listedJobs := job{quick: true, short: true, parallel: 2 * cores}.each(listed)
	switch tier {
	case "unit":
		return []phase{{tier, 2, slices.Concat(wholeJobs, listedJobs)}}, nil
	case "planted":
		return []phase{{tier, 1, job{quick: true, tag: tagPlanted, parallel: cores}.together(planted)}}, nil
	case "quick":
		// Jobs that often wait go first, so that no processor is idle at the end.
		return []phase{{tier, 3, slices.Concat(wholeJobs, job{quick: true, parallel: cores}.each(clusters), listedJobs)}}, nil
	case "full": // all rounds of the tests that the quick tier shortens
		return []phase{{tier, 2, job{quick: true, parallel: cores}.each(unit.where(func(t test) bool { return t.shortened }))}}, nil
	case "system":
		busy, others := all.where(test.isSystem).split(test.isHeavy)
		return []phase{
			{"system, heavy", 2, job{tag: tagSystem, parallel: cores}.each(busy)},
			{"system", 2, job{tag: tagSystem, parallel: cores + 1}.each(others)},
		}, nil
	case "release":
		stores := slices.Concat(unit, all.where(test.isSystem)).where(test.checksStores)
		return []phase{{tier, 2, job{tag: tagSystem, release: true, parallel: cores}.each(stores)}}, nil
	case "race":
		j := job{names: names, tag: tagSystem, race: true, short: true, parallel: 2 * cores}
		return []phase{{tier, 1, j.together(all.where(test.needsRaceDetector))}}, nil
	case "race-all":
		return []phase{{tier, 1, job{tag: tagSystem, race: true, parallel: cores}.each(slices.Concat(quick, all.where(test.isSystem)))}}, nil
	case "interop":
		failover, steady := all.where(in(interop)).split(func(t test) bool { return t.folder == interop })
		return []phase{
			{tier, 2, job{steady: true, parallel: cores}.each(steady)},
			{"interop, failover", 2, slices.Concat(job{parallel: cores}.each(failover), job{tag: "apache", parallel: cores}.each(failover))},
		}, nil
	case "console":
		return []phase{{tier, 1, job{parallel: cores}.each(all.where(in(browser)))}}, nil
	}
	return nil, fmt.Errorf("unknown tier %q", tier)
}

// folders returns the packages of the tests, the longest first.
func (all tests) folders() (folders []string) {
	for _, t := range all {
		folders = append(folders, t.folder)
	}
	rank := func(folder string) int { return cmp.Or(slices.Index(longest, folder)+1, len(longest)+1) }
	slices.SortFunc(folders, func(a, b string) int { return cmp.Or(rank(a)-rank(b), strings.Compare(a, b)) })
	return slices.Compact(folders)
}
