package encryption

import (
	"fmt"
	"net/http"
	"net/http/cookiejar"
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
	c := newKMSClient()
	c.Transport = negotiator{
		next:      c.Transport,
		authorize: func(r *http.Request) error { return spnego.SetSPNEGOHeader(who, r, "") },
	}
	c.Jar, err = cookiejar.New(nil) // the service's cookie saves later negotiations
	return c.Do, err
}

// negotiator repeats a request once, with a ticket, if the service asks for one. spnego.Client
// repeats only the part of the body that was sent before the challenge, and repeats without limit.
type negotiator struct {
	next      http.RoundTripper
	authorize func(*http.Request) error
}

func (n negotiator) RoundTrip(r *http.Request) (*http.Response, error) {
	reply, err := n.next.RoundTrip(r)
	if err != nil || reply.StatusCode != http.StatusUnauthorized ||
		reply.Header.Get(spnego.HTTPHeaderAuthResponse) != spnego.HTTPHeaderAuthResponseValueKey {
		return reply, err
	}
	reply.Body.Close()
	again := r.Clone(r.Context())
	if err := n.authorize(again); err != nil {
		return nil, err
	}
	if r.GetBody != nil {
		if again.Body, err = r.GetBody(); err != nil {
			return nil, err
		}
	}
	return n.next.RoundTrip(again)
}
