// Package krb5conf reads krb5.conf for gokrb5, with the syntax and the defaults of MIT Kerberos.
//
// The parser of gokrb5 does not follow includes, rejects values of settings that it never uses,
// and omits the encryption types of RFC 8009 from its defaults. This package reads only the
// settings that a keytab client needs to obtain tickets.
package krb5conf

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
)

// Load reads the files and directories that KRB5_CONFIG lists, or else /etc/krb5.conf.
func Load() (*config.Config, error) {
	p, err := readAll(filepath.SplitList(cmp.Or(os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")))
	if err != nil {
		return nil, fmt.Errorf("krb5.conf: %w", err)
	}
	c := config.New()
	d := &c.LibDefaults
	d.DefaultRealm = p.setting("default_realm")
	d.DNSLookupKDC = !slices.Contains(negative,
		strings.ToLower(cmp.Or(p.setting("dns_lookup_kdc"), p.setting("dns_fallback"))))
	if limit, err := strconv.Atoi(p.setting("udp_preference_limit")); err == nil {
		d.UDPPreferenceLimit = max(limit, 1) // 1 is gokrb5's value for TCP only
	}
	if seconds, err := strconv.Atoi(p.setting("clockskew")); err == nil {
		d.Clockskew = time.Duration(seconds) * time.Second
	}
	for tag, ids := range map[string]*[]int32{
		"default_tkt_enctypes": &d.DefaultTktEnctypeIDs, "default_tgs_enctypes": &d.DefaultTGSEnctypeIDs,
	} {
		list := cmp.Or(p.setting(tag), p.setting("permitted_enctypes"), "DEFAULT")
		if *ids = parseEnctypes(list); len(*ids) == 0 {
			return nil, fmt.Errorf("krb5.conf: no supported encryption type in %q", list)
		}
	}
	for _, r := range p.relations {
		switch {
		case len(r.path) == 3 && r.path[0] == "realms" && r.path[2] == "kdc":
			addKDC(c, r.path[1], r.value)
		case len(r.path) == 2 && r.path[0] == "domain_realm":
			domain := strings.ToLower(r.path[1])
			c.DomainRealm[domain] = cmp.Or(c.DomainRealm[domain], r.value)
		}
	}
	return c, nil
}

var negative = []string{"n", "no", "false", "nil", "0", "off"}

func addKDC(c *config.Config, realm, address string) {
	if strings.Contains(address, "://") { // gokrb5 cannot use a KDC proxy
		return
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		address = net.JoinHostPort(strings.Trim(address, "[]"), "88")
	}
	i := slices.IndexFunc(c.Realms, func(r config.Realm) bool { return r.Realm == realm })
	if i < 0 {
		i, c.Realms = len(c.Realms), append(c.Realms, config.Realm{Realm: realm})
	}
	c.Realms[i].KDC = append(c.Realms[i].KDC, address)
}

var aesTypes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96,
	etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

// families are the names that stand for several encryption types.
var families = map[string][]int32{
	"default": slices.Concat(aesTypes, []int32{etypeID.DES3_CBC_SHA1_KD, etypeID.RC4_HMAC}),
	"aes":     aesTypes,
	"des3":    {etypeID.DES3_CBC_SHA1_KD},
	"rc4":     {etypeID.RC4_HMAC},
}

// parseEnctypes reads a list such as "DEFAULT -rc4" and skips the types that gokrb5 lacks.
func parseEnctypes(list string) (ids []int32) {
	for _, word := range strings.Fields(strings.ToLower(strings.ReplaceAll(list, ",", " "))) {
		name := strings.TrimLeft(word, "+-")
		named := families[name]
		if id := etypeID.EtypeSupported(name); id != 0 {
			named = []int32{id}
		}
		for _, id := range named {
			if word[0] == '-' {
				ids = slices.DeleteFunc(ids, func(other int32) bool { return other == id })
			} else if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// PreferKeytab moves the encryption types for which a keytab has a key of the principal (without
// its realm) to the front. The KDC encrypts its reply with the first type that it has a key of.
func PreferKeytab(c *config.Config, keys *keytab.Keytab, principal string) {
	available := map[int32]int{}
	for _, e := range keys.Entries {
		if strings.Join(e.Principal.Components, "/") == principal {
			available[e.Key.KeyType] = 1
		}
	}
	slices.SortStableFunc(c.LibDefaults.DefaultTktEnctypeIDs, func(a, b int32) int {
		return available[b] - available[a]
	})
}
