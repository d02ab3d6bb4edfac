package encryption

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/spnego"

	"pegasus/netcore/login/kerberos/krb5conf"
)

// Kerberos returns the KMS.Do for a service that requires SPNEGO. It authenticates as the principal
// NAME@REALM with a key from the keytab. Realms are configured in /etc/krb5.conf or KRB5_CONFIG.
func Kerberos(principal, keytabFile string) (func(*http.Request) (*http.Response, error), error) {
	at := strings.LastIndexByte(principal, '@')
	if at <= 0 || at == len(principal)-1 {
		return nil, fmt.Errorf("principal %q: want NAME@REALM", principal)
	}
	keys, err := keytab.Load(keytabFile)
	if err != nil {
		return nil, fmt.Errorf("keytab %s: %w", keytabFile, err)
	}
	settings, err := krb5conf.Load()
	if err != nil {
		return nil, err
	}
	krb5conf.PreferKeytab(settings, keys, principal[:at])
	who := client.NewWithKeytab(principal[:at], principal[at+1:], keys, settings, client.DisablePAFXFAST(true))
	return spnego.NewClient(who, newKMSClient(), "").Do, nil
}
