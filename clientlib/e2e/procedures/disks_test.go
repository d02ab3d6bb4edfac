package procedures

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"pegasus/clientlib/e2e/internal/site"
	"pegasus/netcore/testenv"
)

// useSmallDisk moves a replica server's data to a file system of its own.
func useSmallDisk(t *testing.T, h *site.Host) {
	const data = "/var/lib/pegasus/replica"
	h.Stop(site.Replica)
	h.Run("mv", data, data+".old && mkdir", data)
	testenv.Must(t, syscall.Mount("tmpfs", h.Path(data), "tmpfs", 0, "size=2g"))
	t.Cleanup(func() { testenv.Must(t, syscall.Unmount(h.Path(data), syscall.MNT_DETACH)) })
	h.Run("cp -a", data+".old/.", data)
	h.Start(site.Replica)
}

// fill shrinks the disk of useSmallDisk until 9 % of it are free. Its reserve is a tenth.
func fill(t *testing.T, h *site.Host) {
	var disk syscall.Statfs_t
	path := h.Path("/var/lib/pegasus/replica")
	testenv.Must(t, syscall.Statfs(path, &disk))
	size := (disk.Blocks - disk.Bfree) * uint64(disk.Bsize) * 100 / 91
	testenv.Must(t, syscall.Mount("", path, "", syscall.MS_REMOUNT, fmt.Sprint("size=", size)))
}

func TestRemovingDataFromFullDisksResumesWrites(t *testing.T) {
	follow(t, "disks.md#a-full-disk", site.Options{}, func(s *site.Site, p *procedure) {
		for _, h := range s.Hosts {
			useSmallDisk(t, h)
			s.Await("pegasus-shell health")
		}
		s.Shell("create large -p 1")
		table, err := s.Client().OpenTable(t.Context(), "large")
		testenv.Must(t, err)
		value := make([]byte, 512<<10)
		for i := range 80 {
			_, _ = rand.Read(value) // never fails
			testenv.Must(t, table.Set(t.Context(), fmt.Append(nil, i), nil, value))
		}
		s.Shell("start_manual_compact large")
		s.Await("pegasus-shell jobs", `compact.* done`)
		redis := s.Redis(s.Hosts[0].Name + ":6379")
		redis.Must("SET", "obsolete", "1")
		for _, h := range s.Hosts {
			fill(t, h)
		}
		s.AwaitProblem(`(?s)(disk_full.*){3}`)
		s.Await("! pegasus-shell -t large set k s v", "DISK_INSUFFICIENT")

		p.Step(1)
		s.Await("pegasus-shell "+p.Code("app_stat"), "large")
		p.Step(2)
		for _, h := range s.Hosts {
			h.Run("cd /var/lib/pegasus/replica && rm -rf", p.Code("*.gar"), p.Code("*.err"))
		}
		p.Skip("/updateConfig", "gc_disk_error")
		p.Step(3) // there is no other disk or server
		p.Step(4)
		redis.Must("DEL", "obsolete")
		s.Shell(p.Code("drop", "TABLE", "large"), "--yes")
		for _, h := range s.Hosts {
			testenv.Eventually(t, "the deletion of the table's files", func() bool {
				left, _ := filepath.Glob(h.Path("/var/lib/pegasus/replica/reps/3.*")) // the pattern is valid
				return len(left) == 0
			})
		}
		s.Load.AwaitWrites()
	})
}
