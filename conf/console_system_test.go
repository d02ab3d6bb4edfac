//go:build system

package conf_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"pegasus/clientlib/admin"
	"pegasus/netcore/testenv"
)

// Each kind of user asks a secured cluster for the data of the console's pages.
func TestConsoleRights(t *testing.T) {
	t.Parallel()
	w := &tenants{}
	w.Cluster, w.root = startSecured(t, "secret", "other")
	w.owner = w.root // only its connection settings are used
	table := openTable(t, w.root, "secret")
	testenv.Succeeds(t, "the write", func() error { return table.Set(t.Context(), []byte("k"), nil, []byte(secretValue)) })
	users := []struct {
		name, right, on  string
		records, cluster bool
	}{
		{"reader", "read", "secret", true, false},
		{"writer", "write", "secret", false, false},
		{"neighbor", "all", "other", false, false},
		{"operator", "settings", admin.TheCluster, false, true},
	}
	for _, u := range users {
		addUser(t, w.Cluster, w.root, u.name, admin.Grant{On: u.on, Rights: []string{u.right}})
	}
	// The pages of the cluster have no records, and a user has nothing but these fields.
	access := regexp.MustCompile(`"users":\[(\{"name":"\w+","groups":\[\],"password":true\},?){5}\],"grants":\[.*"to":"reader","on":"secret"`)
	meta := w.Metas()[0]
	for _, u := range users {
		for _, page := range []struct {
			address, path string
			allowed       bool
			shows         *regexp.Regexp
		}{
			{meta, "/api/v1/records", u.records, regexp.MustCompile(secretValue)},
			{meta, "/api/v1/access", u.cluster, access},
			{meta, "/api/v1/duplications", u.cluster, regexp.MustCompile(`"duplications":\[\]`)},
			{w.Replicas()[0], "/redis", u.cluster, regexp.MustCompile(`"port":0`)},
		} {
			testenv.Succeeds(t, u.name+" at "+page.path, func() error {
				status, body := w.httpAs(t, u.name, http.MethodGet, page.address, page.path)
				if !page.allowed && status == http.StatusOK || !u.records && strings.Contains(body, secretValue) {
					t.Fatalf("%s gets %s: %s", u.name, page.path, body)
				}
				if page.allowed && !page.shows.MatchString(body) || !page.allowed && status != http.StatusForbidden {
					return fmt.Errorf("%d %s", status, body)
				}
				return nil
			})
		}
	}
}
