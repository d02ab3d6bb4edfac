package procedures

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/engine/rocks/rockstest"
	"pegasus/netcore/testenv"
)

// withBackups gives all servers the provider nas, a directory that they share.
func withBackups(t *testing.T) site.Options {
	provider := fmt.Sprintf("[backup.provider.nas]\ntype = \"local_service\"\nroot = %q\n", t.TempDir())
	return site.Options{Meta: provider, Replica: provider}
}

// filesOf returns the host's files that match a pattern below its data directory.
func filesOf(t *testing.T, h *site.Host, pattern string) []string {
	t.Helper()
	files, _ := filepath.Glob(h.Path("/var/lib/pegasus/replica/" + pattern)) // the patterns are valid
	if len(files) == 0 {
		t.Fatalf("%s has no %s", h.Name, pattern)
	}
	return files
}

func TestSplitTableIsSpreadByRebalance(t *testing.T) {
	follow(t, "split.md#split-a-table", site.Options{Hosts: 4}, func(s *site.Site, p *procedure) {
		s.Await(p.Elsewhere("pegasus-shell split"), `partition_count +: 16`)
		p.Step(1)
		s.Shell("meta_backup")
		p.Step(2)
		s.Shell(p.Code("rebalance"), "--wait")
		s.Load.WantNoErrors()
	})
}

func TestDamagedTableIsReplacedWithoutLoss(t *testing.T) {
	follow(t, "integrity.md#when-every-copy-is-damaged", withBackups(t), func(s *site.Site, p *procedure) {
		const records = 800
		client := s.Client()
		table, err := client.OpenTable(t.Context(), "temp")
		testenv.Must(t, err)
		for i := range records {
			value := make([]byte, 300)
			_, _ = rand.Read(value) // never fails
			testenv.Must(t, table.Set(t.Context(), fmt.Append(nil, "old", i), nil, value))
		}
		s.Shell("start_manual_compact temp")
		s.Await("pegasus-shell jobs", `compact.* done`)
		s.Shell("backup temp nas --wait")
		config, err := client.QueryConfig(t.Context(), "temp")
		testenv.Must(t, err)
		for _, h := range s.Hosts {
			rockstest.Rot(t, filesOf(t, h, "reps/"+config.Partitions[0].PID.String()+".pegasus/rdb")[0])
		}
		s.Run("!", p.Elsewhere("pegasus-shell check_replicas"))
		s.AwaitProblem("data_lost")
		s.Load.AwaitWrites() // the backup lacks these

		p.Step(1)
		s.Load.Stop()
		s.Shell(p.Code("create"), "salvaged -p 8")
		p.Step(2)
		s.Shell("-t temp", p.Code("copy_data"), "-a salvaged", p.Code("--skip_unreadable"), "&& exit 1; [ $? = 5 ]")
		p.Step(3)
		s.Shell(p.Code("restore"), "-a temp -n restored --wait")
		s.Shell("-t restored", p.Code("copy_data"), "-a salvaged", p.Code("--no_overwrite"))
		p.Step(4)
		s.Shell(p.Code("drop"), "temp --yes")
		s.Shell(p.Code("rename"), "salvaged temp")
		s.Await("pegasus-shell -t temp count_data -c -h prefix -x old", fmt.Sprintf(`\b%d\b`, records))
	})
}

func TestLastResortShowsTheLostWrites(t *testing.T) {
	follow(t, "troubleshooting.md#the-log-of-the-last-copy-is-damaged", withBackups(t), func(s *site.Site, p *procedure) {
		s.Shell("create orders -p 1 -e backup.archive=nas")
		for _, key := range []string{"kept", "damaged", "later"} {
			s.Shell("-t orders set", key, "s value-"+key)
		}
		s.Load.AwaitWrites()
		for _, h := range s.Hosts {
			h.Kill(site.Replica)
		}
		for _, h := range s.Hosts {
			for _, file := range filesOf(t, h, "slog/*/*.log") {
				log, err := os.ReadFile(file)
				testenv.Must(t, err)
				if at := bytes.Index(log, []byte("value-damaged")); at >= 0 {
					rockstest.Flip(t, file, int64(at))
				}
			}
		}
		p.Step(1)
		for _, h := range s.Hosts {
			h.Start(site.Replica)
		}
		s.AwaitProblem(`partition_dead +orders.*damaged`)
		p.Step(2)
		s.Await("pegasus-shell "+p.Code("ddd_diagnose"), `(?s)`+p.Code("damaged_logs")+`(.*is damaged){3}`)
		p.Step(3)
		out := s.Shell(p.Code("ddd_diagnose -d"), "--yes")
		s.Await("pegasus-shell -t orders get kept s", "value-kept")
		s.Run("! pegasus-shell -t orders get later s | grep value")

		p.Step(4)
		p.Skip("--config")
		dump := regexp.MustCompile("pegasus-replica " + p.Code("mlog_dump") + "[^`\n]*").FindString(out)
		text, _ := s.Hosts[0].Try(dump) // fails because of the damage
		for _, write := range regexp.MustCompile(`set (".*") : (".*") => (".*")`).FindAllStringSubmatch(text, -1) {
			s.Shell("-t orders set", strings.Join(write[1:], " "))
		}
		s.Await("pegasus-shell -t orders get later s", "value-later")
		for _, h := range s.Hosts {
			h.Run("rm -rf /var/lib/pegasus/replica/" + p.Code("damaged-log"))
		}
		p.Step(5)
		s.Shell("backup orders nas --wait")
	})
}
