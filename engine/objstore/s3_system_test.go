//go:build system

package objstore

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"pegasus/engine/objstore/seaweed"
)

// unhurried is settingsFor for tests without stalls, where a busy machine must not cause a retry.
func unhurried(s *seaweed.Server, endpoint string) Settings {
	settings := settingsFor(s, endpoint)
	settings.patience.idleTimeout = defaultRetryPolicy.idleTimeout
	return settings
}

// One server serves all tests that need a real one, for it takes seconds to start.
func TestS3(t *testing.T) {
	t.Parallel()
	server := seaweed.Start(t)
	t.Run("as any provider", func(t *testing.T) {
		settings := settingsFor(server, server.Endpoint)
		settings.patience = defaultRetryPolicy
		conform(t, openWith(t, settings), onePart+1000, true)
	})
	t.Run("faults", func(t *testing.T) { faultsOfS3(t, server) })
	t.Run("refusals", func(t *testing.T) { refusalsOfS3(t, server) })
	t.Run("object lock", func(t *testing.T) { objectLockOfS3(t, server) })
	t.Run("dates", func(t *testing.T) { datesOfS3(t, server) })
	t.Run("encryption", func(t *testing.T) { encryptionOfS3(t, server) })
	t.Run("more files than a page lists", func(t *testing.T) { manyOnS3(t, server) })
	t.Run("rates", func(t *testing.T) { ratesOfS3(t, server) })
}

func puts(r *http.Request) bool { return r.Method == http.MethodPut }

func gets(r *http.Request) bool { return r.Method == http.MethodGet }

// Transient faults are survived with a correct file; permanent ones are reported.
func faultsOfS3(t *testing.T, server *seaweed.Server) {
	proxy := startProxy(t, server.Endpoint, false)
	s, impatient := openWith(t, unhurried(server, proxy.URL)), openWith(t, settingsFor(server, proxy.URL))
	small, large := noise(4, 300_000), noise(5, onePart+300_000)
	for _, c := range []struct {
		name    string
		content []byte
		plan    func(*http.Request) fault
	}{
		{"503 to an upload", small, times(2, fault{status: http.StatusServiceUnavailable}, puts)},
		{"an upload cut", small, times(2, fault{sent: 100_000}, puts)},
		{"the answer to an upload lost", small, times(1, fault{lost: true}, puts)},
		{"a part cut", large, times(2, fault{sent: 1 << 20}, func(r *http.Request) bool { return r.URL.Query().Has("partNumber") })},
		{"the answer to the last step lost", large, times(1, fault{lost: true}, func(r *http.Request) bool {
			return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
		})},
		{"503 to a download", small, times(2, fault{status: http.StatusServiceUnavailable}, gets)},
		{"a download cut again and again", small, times(10, fault{got: 40_000}, gets)},
	} {
		t.Run(c.name, func(t *testing.T) {
			proxy.do(c.plan)
			put(t, s, "f", c.content)
			if got, info, err := get(t.Context(), s, "f"); err != nil || !bytes.Equal(got, c.content) || info.MD5 != sumOf(c.content) {
				t.Errorf("%d bytes came back as %d, %+v, %v", len(c.content), len(got), info, err)
			}
		})
	}
	t.Run("a slow answer", func(t *testing.T) {
		proxy.do(times(1, fault{stall: true}, puts))
		settings := settingsFor(server, proxy.URL)
		settings.patience.attempts = 10 // a busy server causes timeouts of its own
		put(t, openWith(t, settings), "slow", small)
		if got, _, err := get(t.Context(), s, "slow"); err != nil || !bytes.Equal(got, small) {
			t.Errorf("%d bytes came back as %d, %v", len(small), len(got), err)
		}
	})
	t.Run("replaced while it is read", func(t *testing.T) {
		proxy.do(nil)
		put(t, s, "f", small)
		proxy.do(times(1, fault{got: 40_000}, gets))
		body, _, err := s.Read(t.Context(), "f")
		if err != nil {
			t.Fatal(err)
		}
		defer body.Close()
		put(t, s, "f", noise(6, 300_000))
		var got bytes.Buffer
		if _, err := got.ReadFrom(body); err == nil || !strings.Contains(err.Error(), "replaced while it was read") {
			t.Errorf("%d bytes of two files, %v", got.Len(), err)
		}
	})
	t.Run("nothing of a failed upload stays", func(t *testing.T) {
		proxy.do(times(-1, fault{status: http.StatusServiceUnavailable}, func(r *http.Request) bool { return r.URL.Query().Get("partNumber") == "2" }))
		_, err := s.Write(t.Context(), "g", bytes.NewReader(large), int64(len(large)))
		if err == nil || !strings.Contains(err.Error(), "4 attempts failed") || !strings.Contains(err.Error(), "503") {
			t.Errorf("writing ended with %v", err)
		}
		for u := range server.Client.ListIncompleteUploads(t.Context(), server.Bucket, "", true) {
			t.Errorf("left over: %+v", u)
		}
		if _, err := s.Stat(t.Context(), "g"); !errors.Is(err, ErrNotFound) {
			t.Errorf("the file that was not written: %v", err)
		}
	})
	t.Run("always slow", func(t *testing.T) {
		proxy.do(times(-1, fault{stall: true}, gets))
		_, _, err := impatient.Read(t.Context(), "f")
		if err == nil || !strings.Contains(err.Error(), "timeout") {
			t.Errorf("reading ended with %v", err)
		}
	})
	t.Run("not there", func(t *testing.T) {
		proxy.Close()
		_, err := s.List(t.Context(), "")
		if err == nil || !strings.Contains(err.Error(), "connection refused") || errors.Is(err, ErrNotFound) {
			t.Errorf("without a server: %v", err)
		}
	})
}

// Each error names its cause and reveals no secret, and the request is not retried.
func refusalsOfS3(t *testing.T, server *seaweed.Server) {
	proxy := startProxy(t, server.Endpoint, false)
	put(t, openWith(t, unhurried(server, proxy.URL)), "f", []byte("x"))
	keys := func(id, secret string) string {
		path := filepath.Join(t.TempDir(), "credentials")
		text := "[default]\naws_access_key_id = " + id + "\naws_secret_access_key=" + secret + "\n"
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, c := range []struct {
		name   string
		change func(*S3)
		want   string
		is     error
	}{
		{"unknown user", func(s *S3) { s.Login.File = keys("nobody", "hush") }, "InvalidAccessKeyId", ErrDenied},
		{"wrong secret", func(s *S3) { s.Login.File = keys(seaweed.AccessKey, "hush") }, "SignatureDoesNotMatch", ErrDenied},
		{"no file with keys", func(s *S3) { s.Login.File += ".old" }, "no such file", ErrDenied},
		{"no bucket", func(s *S3) { s.Bucket = "elsewhere" }, "bucket elsewhere does not exist", nil},
	} {
		settings := unhurried(server, proxy.URL)
		c.change(&settings.S3)
		s := openWith(t, settings)
		calls := map[string]func() error{
			"write": func() error { _, err := s.Write(t.Context(), "f", strings.NewReader("y"), 1); return err },
			"read":  func() error { _, _, err := s.Read(t.Context(), "f"); return err },
			"list":  func() error { _, err := s.List(t.Context(), ""); return err },
		}
		if settings.S3.Bucket != server.Bucket {
			delete(calls, "write") // SeaweedFS would create the bucket
		}
		for what, call := range calls {
			proxy.do(nil)
			err := call()
			if err == nil || !strings.Contains(err.Error(), c.want) || c.is != nil && !errors.Is(err, c.is) || errors.Is(err, ErrNotFound) {
				t.Errorf("%s, %s: %v, want %q", c.name, what, err, c.want)
			}
			if text := fmt.Sprintf("%v %+v %+v", err, settings, s); strings.Contains(text, "hush") || strings.Contains(text, seaweed.SecretKey) {
				t.Errorf("%s, %s: the secret is in %s", c.name, what, text)
			}
			if proxy.count() > 1 {
				t.Errorf("%s, %s: sent %d times", c.name, what, proxy.count())
			}
		}
		// A HEAD response has no body, so the cause may be missing; but the error must never be
		// ErrNotFound.
		if _, err := s.Stat(t.Context(), "f"); err == nil || errors.Is(err, ErrNotFound) {
			t.Errorf("%s, stat: %v", c.name, err)
		}
	}
}

func objectLockOfS3(t *testing.T, server *seaweed.Server) {
	proxy := startProxy(t, server.Endpoint, false)
	proxy.do(func(r *http.Request) fault {
		if (puts(r) || r.URL.Query().Has("delete")) && r.Header.Get("Content-Md5") == "" {
			return fault{status: http.StatusBadRequest} // as Amazon does; SeaweedFS only checks a given one
		}
		return fault{}
	})
	settings := unhurried(server, proxy.URL)
	settings.S3.Bucket = server.LockedBucket(t)
	s := openWith(t, settings)
	for _, size := range []int{0, 1000, 2*onePart + 1000} { // each replaces the one before
		content := noise(9, size)
		put(t, s, "a/b/f", content)
		if got, info, err := get(t.Context(), s, "a/b/f"); err != nil || !bytes.Equal(got, content) || info.MD5 != sumOf(content) {
			t.Errorf("%d bytes came back as %d, %+v, %v", size, len(got), info, err)
		}
	}
	if err := s.Remove(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Stat(t.Context(), "a/b/f"); !errors.Is(err, ErrNotFound) {
		t.Errorf("the removed file: %v", err)
	}
	// Unlike Amazon, SeaweedFS goes on listing folders that have only delete markers.
	if list, err := s.List(t.Context(), "a/b"); !errors.Is(err, ErrNotFound) {
		t.Errorf("the removed folder has %v, %v", list, err)
	}
	retained := 0
	for o := range server.Client.ListObjectsIter(t.Context(), settings.S3.Bucket, minio.ListObjectsOptions{WithVersions: true, Recursive: true}) {
		if o.Key == "clusters/a/b/f" && !o.IsDeleteMarker {
			retained++
		}
	}
	if retained != 3 {
		t.Errorf("%d versions are retained, want 3", retained)
	}
}

func encryptionOfS3(t *testing.T, server *seaweed.Server) {
	proxy := startProxy(t, server.Endpoint, true)
	folder := t.TempDir()
	key := make([]byte, 32)
	_, _ = rand.Read(key)
	keyFile, caFile := filepath.Join(folder, "key"), filepath.Join(folder, "ca.pem")
	if err := errors.Join(os.WriteFile(keyFile, []byte(base64.StdEncoding.EncodeToString(key)+"\n"), 0o600),
		os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600)); err != nil {
		t.Fatal(err)
	}
	settings := unhurried(server, proxy.URL)
	if _, err := openWith(t, settings).List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "certificate") || proxy.count() > 0 {
		t.Errorf("an unknown certificate: %v", err)
	}
	settings.S3.CAFile, settings.S3.KeyFile = caFile, keyFile
	plain := openWith(t, settings)
	for _, kind := range []string{SSES3, SSEC} {
		settings.S3.Encryption = kind
		s := openWith(t, settings)
		for _, size := range []int{1000, onePart + 1000} {
			name, content := fmt.Sprintf("%s/%d", kind, size), noise(7, size)
			put(t, s, name, content)
			if got, info, err := get(t.Context(), s, name); err != nil || !bytes.Equal(got, content) || info.MD5 != sumOf(content) {
				t.Errorf("%s: %d bytes came back as %d, %+v, %v", kind, size, len(got), info, err)
			}
			if info, err := s.Stat(t.Context(), name); err != nil || info.MD5 != sumOf(content) {
				t.Errorf("%s: seen as %+v, %v", kind, info, err)
			}
			if kind == SSEC {
				if _, _, err := get(t.Context(), plain, name); err == nil {
					t.Error("read without the key")
				}
				continue
			}
			there, err := server.Client.StatObject(t.Context(), server.Bucket, "clusters/"+name, minio.StatObjectOptions{})
			if err != nil || there.Metadata.Get("X-Amz-Server-Side-Encryption") != "AES256" {
				t.Errorf("%s is kept with %v, %v", name, there.Metadata, err)
			}
		}
	}
}

func manyOnS3(t *testing.T, server *seaweed.Server) {
	s := openWith(t, unhurried(server, server.Endpoint))
	const files = 1005
	var writing sync.WaitGroup
	for part := range 5 {
		writing.Go(func() {
			for i := part; i < files; i += 5 {
				if _, err := s.Write(t.Context(), fmt.Sprintf("many/%04d", i), strings.NewReader("x"), 1); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writing.Wait()
	list, err := s.List(t.Context(), "many")
	if err != nil || len(list) != files || list[files-1].Name != "1004" {
		t.Errorf("listed %d files, %v", len(list), err)
	}
	if err := s.Remove(t.Context(), "many"); err != nil {
		t.Fatal(err)
	}
	if list, err := s.List(t.Context(), "many"); !errors.Is(err, ErrNotFound) {
		t.Errorf("after the removal: %d files, %v", len(list), err)
	}
}

func ratesOfS3(t *testing.T, server *seaweed.Server) {
	settings := unhurried(server, server.Endpoint)
	settings.Rates = Rates{Upload: 1 << 20, Download: 1 << 20}
	s := openWith(t, settings)
	content := noise(8, 1<<20)
	from := time.Now()
	put(t, s, "rated", content)
	sent := time.Since(from)
	if _, _, err := get(t.Context(), s, "rated"); err != nil {
		t.Fatal(err)
	}
	// The first quantum is free.
	if received, least := time.Since(from)-sent, 900*time.Millisecond; sent < least || received < least {
		t.Errorf("1 MiB at 1 MiB a second was sent in %v and received in %v", sent, received)
	}
}
