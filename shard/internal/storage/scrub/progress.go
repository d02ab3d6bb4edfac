package scrub

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"pegasus/engine"
	"pegasus/netcore/disk"
	"pegasus/netcore/health/integrity"
	"pegasus/netcore/plantedbug"
)

// ProgressFile is the name of the file, in a replica's directory, that holds its Progress.
const ProgressFile = "scrub.json"

const (
	// overdueSlack keeps very short periods from raising alarms on a busy server.
	overdueSlack = 10 * time.Second
	// futureSlack covers small corrections of the cluster time.
	futureSlack = time.Minute
	// recheckMismatch is how soon a partition whose members differ is compared again.
	recheckMismatch = time.Hour
)

// Progress is the scrub state of a replica. It survives restarts. Its methods are pure.
type Progress struct {
	// Verified is when the last complete pass began, or when the replica was first seen.
	Verified time.Time `json:"verified"`
	// Started is when the current pass began, zero between passes. It has verified the files with
	// numbers below Next.
	Started time.Time `json:"started,omitzero"`
	Next    uint64    `json:"next_file,omitempty"`
	// Compared is when the members of the partition were last compared.
	Compared time.Time `json:"compared"`

	Damaged  bool `json:"damaged,omitempty"`
	Mismatch bool `json:"mismatch,omitempty"`
}

// Due reports whether a pass should run. It starts after half of the period, which leaves the other
// half for a server on which all replicas are due at once.
func (p *Progress) Due(now time.Time, period time.Duration) bool {
	return period > 0 && (!p.Started.IsZero() || now.Sub(p.Verified) >= period/2 || inFuture(p.Verified, now, period))
}

// Overdue reports whether a file may have gone unread for longer than the period.
func (p *Progress) Overdue(now time.Time, period time.Duration) bool {
	return period > 0 && now.Sub(p.Verified) > period+overdueSlack
}

// ComparisonDue reports whether the members should be compared, which follows each pass.
func (p *Progress) ComparisonDue(now time.Time, period time.Duration) bool {
	if period <= 0 || inFuture(p.Verified, now, period) { // the pass that corrects it comes first
		return false
	}
	return p.Compared.Before(p.Verified) || inFuture(p.Compared, now, period) || p.Mismatch && now.Sub(p.Compared) >= recheckMismatch
}

// inFuture reports whether t was recorded by a wrong clock, or before the cluster time went back.
func inFuture(t, now time.Time, period time.Duration) bool {
	return t.Sub(now) > min(period/2, futureSlack)
}

// Remaining returns the files, which are sorted by number, that the current pass has yet to read.
func (p *Progress) Remaining(files []engine.TableFile) []engine.TableFile {
	for len(files) > 0 && files[0].Number < p.Next {
		files = files[1:]
	}
	switch {
	case len(files) == 0:
	case plantedbug.Is(integrity.SkipLastFile):
		return files[:len(files)-1]
	case plantedbug.Is(integrity.ResumeTooFar) && p.Next > 0:
		return files[1:]
	}
	return files
}

// loadProgress reads the state of a replica. It reports false, with the state of a new replica, if
// there is none. An unreadable state makes a pass due at once.
func loadProgress(dir string, now time.Time) (p Progress, found bool) {
	text, err := os.ReadFile(filepath.Join(dir, ProgressFile))
	if os.IsNotExist(err) {
		return Progress{Verified: now, Compared: now}, false
	}
	if err != nil || json.Unmarshal(text, &p) != nil {
		return Progress{Verified: now, Started: now}, false
	}
	if plantedbug.Is(integrity.ForgetProgress) {
		p.Next = 0
	}
	p.Damaged = p.Damaged && !plantedbug.Is(integrity.ForgetDamage)
	return p, true
}

func (p *Progress) save(dir string) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return disk.WriteFile(disk.OS(), filepath.Join(dir, ProgressFile), append(text, '\n'))
}
