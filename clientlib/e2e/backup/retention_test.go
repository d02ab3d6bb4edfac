package backup

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/engine/objstore/seaweed"
	"pegasus/netcore/testenv"
)

// A bucket with Object Lock, behind a policy that the test changes.
func TestBackupsToALockedBucket(t *testing.T) {
	t.Parallel()
	s := seaweed.Start(t)
	target, err := url.Parse(s.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	forward := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Host = r.In.Host // it is signed
	}}
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	var denied atomic.Pointer[regexp.Regexp]
	deny := func(requests string) { denied.Store(regexp.MustCompile(requests)) }
	const deletes = `^DELETE |^POST .*\?delete`
	deny(deletes)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !denied.Load().MatchString(r.Method + " " + r.RequestURI) {
			forward.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `<Error><Code>AccessDenied</Code><Message>the policy forbids it</Message></Error>`)
	}))
	t.Cleanup(front.Close)
	const reason = "the policy forbids it (AccessDenied)"
	provider := fmt.Sprintf("[backup.provider.far]\ntype = \"s3\"\nendpoint = %q\nregion = \"us-east-1\"\nbucket = %q\ncredentials = \"file\"\ncredentials_file = %q\n",
		front.URL, s.LockedBucket(t), s.KeyFile)
	w := fixture.Start(t, onebox.Options{Metas: 1, Shards: 1, MetaExtra: provider, ReplicaExtra: provider,
		Tables: []onebox.Table{{Name: "temp", Partitions: 2, Replicas: 3}}})
	backups := func() string { return w.Script(t, "the list", "pegasus-shell ls_backups") }

	w.Script(t, "a backup", "pegasus-shell -t temp set user1 name Ada\npegasus-shell backup temp far --incremental yes --wait")
	first := regexp.MustCompile(`\d{13}`).FindString(backups())
	w.Script(t, "a refused removal", "pegasus-shell remove_backup "+first+" --yes")
	testenv.Eventually(t, "the reason in the list", func() bool { return strings.Contains(backups(), reason) })
	w.Script(t, "backup and restore", `pegasus-shell backup temp far --incremental yes --wait
pegasus-shell restore -a temp -b far -t `+first+` -n kept --wait
pegasus-shell -t kept get user1 name | grep Ada`)

	deny(`^PUT .*\.sst`)
	w.Fails(t, "pegasus-shell backup temp far --wait", reason)
	deny(`^PUT .*/current_checkpoint`)
	w.Fails(t, "pegasus-shell backup temp far --wait", reason)
	deny(`^PUT .*/backup_info`)
	w.Fails(t, "pegasus-shell backup temp far --wait", reason)
	deny(`^GET .*\.sst`)
	w.Fails(t, "pegasus-shell restore -a temp -b far -n refused --wait", reason)

	deny(`^$`)
	w.Script(t, "an allowed removal", "pegasus-shell remove_backup "+first+" --yes")
	testenv.Eventually(t, "the backup to be gone", func() bool { return !strings.Contains(backups(), first) })
	w.Script(t, "the remaining backup", "pegasus-shell restore -a temp -b far -n newest --wait\npegasus-shell -t newest get user1 name | grep Ada")
}
