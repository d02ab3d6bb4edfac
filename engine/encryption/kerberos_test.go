//go:build system

package encryption

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/service"
	"github.com/jcmturner/gokrb5/v8/spnego"

	"pegasus/netcore/login/kerberos/kerberostest"
)

func TestKerberos(t *testing.T) {
	realm := kerberostest.New(t, "pegasus/host1", "HTTP/localhost")
	t.Setenv("KRB5_CONFIG", realm.Config())
	keys := realm.Keytab("pegasus/host1")
	own, err := keytab.Load(realm.Keytab("HTTP/localhost"))
	must(t, err)
	behind := kms(t)
	guarded := httptest.NewServer(spnego.SPNEGOKRB5Authenticate(behind.Config.Handler, own, service.KeytabPrincipal("HTTP/localhost"), service.DecodePAC(false)))
	defer guarded.Close()
	address := strings.Replace(guarded.URL, "127.0.0.1", "localhost", 1) + "/kms"
	do, err := Kerberos("pegasus/host1@TEST", keys)
	must(t, err)
	m := Masters{KMS: &KMS{URLs: []string{address}, Name: "cluster", User: "pegasus", Do: do}}
	s := newServer(t, 1)
	id := s.start("", m, true)
	if again := s.start(id, m, true); again != id {
		t.Errorf("the key is %s, was %s", again, id)
	}
	m.KMS = &KMS{URLs: []string{address}, Name: "cluster", User: "pegasus", Do: http.DefaultClient.Do}
	s.refuses(id, m, "401")
	for _, bad := range []string{"pegasus", "@TEST", "pegasus@"} {
		if _, err := Kerberos(bad, keys); err == nil || !strings.Contains(err.Error(), "NAME@REALM") {
			t.Errorf("%q: %v", bad, err)
		}
	}
}
