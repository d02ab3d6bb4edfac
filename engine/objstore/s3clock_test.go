//go:build system

package objstore

import (
	"bytes"
	"encoding/pem"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/engine/objstore/seaweed"
	"pegasus/netcore/clustertime/timesource"
)

func openWithClock(t *testing.T, s Settings, offset time.Duration) Store {
	t.Helper()
	s.S3.Clock = timesource.Of(func() time.Time { return time.Now().Add(offset) })
	providers, err := OpenAll(Rates{}, map[string]Settings{"s3": s})
	if err != nil {
		t.Fatal(err)
	}
	return providers.all["s3"]
}

// datesOfS3 gives a provider a time that differs from the local clock, but that the server accepts.
func datesOfS3(t *testing.T, server *seaweed.Server) {
	const offset = -10 * time.Minute
	proxy := startProxy(t, server.Endpoint, false)
	proxy.do(func(r *http.Request) fault {
		date, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
		if err != nil || (time.Until(date)-offset).Abs() > 4*time.Minute {
			t.Errorf("%s %s is dated %v, error %v", r.Method, r.URL, date, err)
		}
		return fault{}
	})
	settings := unhurried(server, proxy.URL)
	settings.S3.Prefix, settings.S3.Region = "dated", ""
	s := openWithClock(t, settings, offset)
	for name, size := range map[string]int{"a b+ü/empty": 0, "a b+ü/small": 1000, "a b+ü/large": onePart + 1000} {
		content := noise(7, size)
		put(t, s, name, content)
		if got, _, err := get(t.Context(), s, name); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s: %d bytes came back as %d, error %v", name, size, len(got), err)
		}
	}
	if list, err := s.List(t.Context(), "a b+ü"); err != nil || len(list) != 3 {
		t.Errorf("listed %v, error %v", list, err)
	}
	if err := s.Remove(t.Context(), "a b+ü"); err != nil {
		t.Error(err)
	}
}

func TestS3ChecksCertificatesByTheGivenClock(t *testing.T) {
	proxy := startProxy(t, "", true) // it forwards nothing
	proxy.do(func(*http.Request) fault { return fault{status: http.StatusForbidden} })
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	keyFile := filepath.Join(t.TempDir(), "credentials")
	for file, text := range map[string][]byte{
		caFile:  pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}),
		keyFile: []byte("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"),
	} {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	settings := settingsFor(&seaweed.Server{Bucket: "bucket", KeyFile: keyFile}, proxy.URL)
	settings.S3.CAFile = caFile
	afterExpiry := time.Until(proxy.Certificate().NotAfter) + time.Hour
	if _, err := openWithClock(t, settings, afterExpiry).List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("after the certificate's expiry: %v", err)
	}
	_, err := openWithClock(t, settings, 0).List(t.Context(), "")
	if proxy.count() == 0 {
		t.Errorf("no request arrived at the present time: %v", err)
	}
}
