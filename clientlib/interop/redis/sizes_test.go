package redis

import "testing"

// TestProductionSizes runs batches, values and fleets of workers of the sizes that applications
// reach in production. The servers have the default limits on commands.
func TestProductionSizes(t *testing.T) {
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	c := startCluster(t, single, 3)
	addresses, err := c.Redis()
	must(t, err)
	for _, s := range []struct {
		name string
		run  func(*testing.T, target)
	}{
		{"Bull addBulk of 250 jobs", node("bull.js")},
		{"Sidekiq bulk push of 1000 jobs of 1 kB", func(t *testing.T, at target) {
			runProgram(t, at, installSidekiq(t), "sh", source(t, "ruby.sh"), source(t, "sidekiq_bulk.rb"))
		}},
		{"redis-py pipeline of 10000 SETs", python("sizes.py", "pipeline")},
		{"redis-py value of 2 MiB", python("sizes.py", "value")},
		{"Spring cache clear of 25000 entries", java("cache")},
		{"BullMQ workers on three servers", node("bullmq.js", append([]string{"count"}, addresses...)...)},
		{"RQ workers on three servers", python("rq_workers.py", addresses...)},
	} {
		t.Run(s.name, func(t *testing.T) { s.run(t, c.target) })
	}
}

// TestProductionSizesAcrossHashTags runs the batches whose keys lie in every partition of a spread
// table.
func TestProductionSizesAcrossHashTags(t *testing.T) {
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	c := startCluster(t, spread, 3)
	t.Run("redis-py pipeline of 10000 SETs", func(t *testing.T) { python("sizes.py", "pipeline")(t, c.target) })
	t.Run("Bull addBulk of 250 jobs", func(t *testing.T) { node("bull.js")(t, c.target) })
	t.Run("Spring cache clear of 25000 entries", func(t *testing.T) { java("cache")(t, c.target) })
}
