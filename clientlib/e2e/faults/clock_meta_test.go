package faults

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/textfile"
)

const (
	oneDay  = 24 * time.Hour
	oneYear = 365 * oneDay
	// soleMeta is the leader, since the clusters of this file have one meta server.
	soleMeta = "meta1"
)

// retention is a cluster with a daily backup policy that keeps one backup.
type retention struct {
	*world
	admin admin.Admin
	today int64 // the policy's first backup
}

func openRetention(t *testing.T) *retention {
	w := open(t, onebox.Options{Metas: 1})
	r := &retention{world: w, admin: admin.New(w.client)}
	w.Must(r.admin.AddBackupPolicy(testcluster.Context(t), &proto.AddBackupPolicyRequest{
		PolicyName: "daily", BackupProviderType: "local", BackupIntervalSeconds: 86400, BackupHistoryCountToKeep: 1,
		More: &proto.PolicyMore{AllTables: new(true)},
	}))
	r.today = r.awaitBackup(0, 0)
	return r
}

// isAt reports whether a time is near the present of a clock with an offset.
func isAt(t time.Time, offset time.Duration) bool { return (time.Until(t) - offset).Abs() < time.Hour }

func (r *retention) status() (*proto.PolicyStatus, error) {
	resp, err := r.admin.BackupPolicies(testcluster.Context(r.t), 0, "daily")
	if err != nil {
		return nil, err
	}
	return resp.Policys[0].Status, nil
}

// awaitBackup waits for a backup after previous, made at an offset from the present.
func (r *retention) awaitBackup(previous int64, offset time.Duration) (id int64) {
	r.t.Helper()
	testenv.Succeeds(r.t, "the policy's backup", func() error {
		s, err := r.status()
		if err != nil {
			return err
		}
		if id = s.LastGood; id == previous || !isAt(time.UnixMilli(id), offset) {
			return fmt.Errorf("status %+v", s)
		}
		return nil
	})
	return id
}

// wantSchedule checks that the next backup is due within a day, and that exactly these backups can
// be restored, newest first.
func (r *retention) wantSchedule(backups ...int64) {
	r.t.Helper()
	s, err := r.status()
	r.Must(err)
	if next := time.UnixMilli(s.Next); !isAt(next, oneDay) {
		r.t.Errorf("the next backup is due at %v", next)
	}
	listed, err := r.admin.Backups(testcluster.Context(r.t))
	r.Must(err)
	stored, err := r.admin.BackupsAt(testcluster.Context(r.t), "local", "")
	r.Must(err)
	for _, list := range [][]proto.BackupView{listed, stored} {
		if !slices.EqualFunc(list, backups, func(b proto.BackupView, id int64) bool { return b.ID == id && b.Status == "complete" }) {
			r.t.Errorf("backups %+v, want %v", list, backups)
		}
	}
}

// createWithRecord creates a table with one record, and returns its ID.
func (r *retention) createWithRecord(name string) int32 {
	r.t.Helper()
	ctx := testcluster.Context(r.t)
	id, err := r.client.CreateTable(ctx, clientlib.TableSpec{Name: name, Partitions: 1, Replicas: replicas})
	r.Must(err)
	r.Must(r.client.WaitHealthy(ctx, name, replicas))
	t, err := r.client.OpenTable(ctx, name)
	r.Must(err)
	r.Must(t.Set(ctx, []byte("k"), nil, []byte(name)))
	return id
}

func (r *retention) drop(name string) {
	r.t.Helper()
	r.Must(r.admin.DropTable(testcluster.Context(r.t), name, 0))
}

// awaitExpiry waits until a dropped table expires seven days after a present with an offset.
func (r *retention) awaitExpiry(id int32, offset time.Duration) {
	r.t.Helper()
	testenv.Succeeds(r.t, "the expiry of the dropped table", func() error {
		dropped, err := r.client.ListTables(testcluster.Context(r.t), proto.AppDropped)
		if !slices.ContainsFunc(dropped, func(a proto.AppInfo) bool {
			return a.AppID == id && isAt(time.Unix(a.ExpireSecond, 0), offset+7*oneDay)
		}) {
			return cmp.Or(err, fmt.Errorf("dropped tables: %+v", dropped))
		}
		return nil
	})
}

// recall brings back a table of createWithRecord and reads its record.
func (r *retention) recall(id int32, name string) {
	r.t.Helper()
	ctx := testcluster.Context(r.t)
	_, err := r.admin.RecallTable(ctx, id, "")
	r.Must(err)
	r.Must(r.client.WaitHealthy(ctx, name, replicas))
	t, err := r.Connect().OpenTable(ctx, name)
	r.Must(err)
	if value, err := t.Get(ctx, []byte("k"), nil); err != nil || string(value) != name {
		r.t.Errorf("the recalled table %s has %q, %v", name, value, err)
	}
}

func (w *world) awaitProblemKind(kind *problem.Kind) {
	w.t.Helper()
	testenv.Succeeds(w.t, kind.Name, func() error {
		h, err := admin.New(w.client).Health(testcluster.Context(w.t))
		if err == nil && h.Counts[kind.Name] == 0 {
			err = fmt.Errorf("problems: %+v", h.Problems)
		}
		return err
	})
}

func (w *world) shiftEveryClock(offset time.Duration) {
	w.t.Helper()
	for _, n := range w.Nodes {
		w.ShiftClock(n.Name, offset)
	}
}

// coldStartOfMeta stops the cluster and starts only the meta server, on a wrong clock.
func (r *retention) coldStartOfMeta(offset time.Duration) {
	r.t.Helper()
	r.Must(r.Stop())
	r.ShiftClock(soleMeta, offset)
	r.Must(r.Start(soleMeta))
}

func TestWrongClockOfMetaLeaderKeepsBackupsAndDroppedTables(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t) // clocks are compared in heartbeats
	r := openRetention(t)
	early, late := r.createWithRecord("early"), r.createWithRecord("late")
	r.drop("early")

	r.ShiftClock(soleMeta, oneYear)
	r.awaitProblemKind(problem.ClockSkew)
	r.wantSchedule(r.today)
	r.recall(early, "early")
	r.drop("early")

	r.coldStartOfMeta(oneYear)
	testenv.Succeeds(t, "the policy to wait for the time", func() error {
		s, err := r.status()
		if err == nil && !strings.Contains(s.Waiting, "not confirmed") {
			err = fmt.Errorf("status %+v", s)
		}
		return err
	})

	r.coldStartOfMeta(-oneYear)
	r.drop("late")
	r.awaitExpiry(late, -oneYear)
	r.Must(r.Start(r.Names(onebox.Replica)...))
	r.awaitExpiry(late, 0)
	r.awaitExpiry(early, 0)
	r.wantSchedule(r.today)
	r.recall(early, "early")
	r.recall(late, "late")
}

func TestScheduleRecoversFromAJumpOfAllClocks(t *testing.T) {
	long(t) // a policy pauses for ten seconds between backups
	t.Parallel()
	testcluster.ShortLeases(t) // clocks are compared in heartbeats
	r := openRetention(t)
	id := r.createWithRecord("dropped")
	r.drop("dropped")

	r.shiftEveryClock(oneYear)
	ahead := r.awaitBackup(r.today, oneYear)
	r.awaitProblemKind(problem.ClockJumped)
	r.awaitExpiry(id, oneYear)

	r.shiftEveryClock(0)
	r.wantSchedule(r.awaitBackup(ahead, 0), ahead, r.today)
	r.recall(id, "dropped")
}

// fetcher returns a function that gets a page from a server of a secured cluster, on a new
// connection. It logs in with a token or, if that is empty, with the administrator's password.
func (w *world) fetcher() func(address, path, token string) (status int, body []byte, err error) {
	access, roots := w.Access(), x509.NewCertPool()
	authority, err := os.ReadFile(access.Authorities)
	w.Must(err)
	roots.AppendCertsFromPEM(authority)
	password, err := textfile.Secret(access.PasswordFile)
	w.Must(err)
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
	return func(address, path, token string) (int, []byte, error) {
		req, err := http.NewRequestWithContext(testcluster.Context(w.t), http.MethodGet, "https://"+address+path, nil)
		w.Must(err)
		req.SetBasicAuth(access.User, password)
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return 0, nil, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return resp.StatusCode, body, err
	}
}

func TestTokensAndCertificatesFollowTheClusterTime(t *testing.T) {
	t.Parallel()
	testcluster.ShortLeases(t) // clocks are compared in heartbeats
	w := open(t, onebox.Options{Metas: 1, Secure: true})
	fetch := w.fetcher()
	var me struct{ Token string }
	testenv.Succeeds(t, "a token", func() error {
		_, body, err := fetch(w.Metas()[0], "/api/v1/me", "")
		if err = cmp.Or(err, json.Unmarshal(body, &me)); err == nil && me.Token == "" {
			err = fmt.Errorf("the answer is %s", body)
		}
		return err
	})
	awaitStatus := func(want int) {
		t.Helper()
		for _, n := range w.Nodes {
			testenv.Succeeds(t, "the token at "+n.Name, func() error {
				status, _, err := fetch(n.Address, "/configs", me.Token)
				if err == nil && status != want {
					err = fmt.Errorf("status %d, want %d", status, want)
				}
				return err
			})
		}
	}
	awaitStatus(http.StatusOK)

	// The step is beyond the validity of every certificate. The restart needs new connections.
	w.ShiftClock(soleMeta, 100*oneYear)
	w.awaitProblemKind(problem.ClockSkew)
	w.Must(w.RestartProcess("replica1"))
	w.Settle()
	awaitStatus(http.StatusOK)

	w.shiftEveryClock(oneDay)
	awaitStatus(http.StatusUnauthorized)
}
