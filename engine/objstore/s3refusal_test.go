package objstore

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/engine/objstore/seaweed"
)

func writeKeys(t *testing.T, file, id string) {
	if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+id+"\naws_secret_access_key = hush\n"), 0o600); err != nil {
		t.Error(err)
	}
}

// scriptedS3 returns a store whose requests go to serve, and the file with its keys.
func scriptedS3(t *testing.T, serve http.HandlerFunc) (s Store, keyFile string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Last-Modified", "Tue, 01 Dec 2026 12:00:00 GMT")
		serve(w, r)
	}))
	t.Cleanup(server.Close)
	keyFile = filepath.Join(t.TempDir(), "credentials")
	writeKeys(t, keyFile, "OLD")
	settings := settingsFor(&seaweed.Server{Bucket: "b-1", KeyFile: keyFile}, server.URL)
	settings.patience.idleTimeout = defaultRetryPolicy.idleTimeout
	return openWith(t, settings), keyFile
}

func replyError(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, `<Error><Code>%s</Code><Message>the reason</Message></Error>`, code)
}

func TestChecksumsCoverEachPart(t *testing.T) {
	content := bytes.Repeat([]byte("0123456"), onePart/7+100)
	encoded := func(b []byte) string {
		sum := md5.Sum(b)
		return base64.StdEncoding.EncodeToString(sum[:])
	}
	for size, want := range map[int][]string{
		0:            {encoded(nil)},
		10:           {encoded(content[:10])},
		len(content): {encoded(content[:onePart]), encoded(content[onePart:])},
	} {
		sum, parts, err := checksums(bytes.NewReader(content[:size]), int64(size))
		if err != nil || [md5.Size]byte(sum) != md5.Sum(content[:size]) || !slices.Equal(parts, want) {
			t.Errorf("%d bytes: %x with parts %q, %v; want parts %q", size, sum, parts, err, want)
		}
	}
	for _, size := range []int64{0, 9, 11} {
		if _, _, err := checksums(bytes.NewReader(content[:10]), size); err == nil {
			t.Errorf("10 bytes pass for %d", size)
		}
	}
}

// Stat gives the same verdict as Write, although the response to a HEAD request has no body.
func TestS3RefusalsAreToldFromTransientErrors(t *testing.T) {
	for _, c := range []struct {
		status  int
		code    string
		refusal bool
	}{
		{http.StatusBadRequest, "InvalidRequest", true},
		{http.StatusBadRequest, "KMS.DisabledException", true},
		{http.StatusForbidden, "AccessDenied", true},
		{http.StatusForbidden, "InvalidAccessKeyId", true},
		{http.StatusForbidden, "RetentionPolicyNotMet", true},
		{http.StatusNotFound, "NoSuchBucket", true},
		{http.StatusNotImplemented, "NotImplemented", true},
		{http.StatusBadRequest, "ExpiredToken", false},
		{http.StatusBadRequest, "BadDigest", false},
		{http.StatusForbidden, "RequestTimeTooSkewed", false},
		{http.StatusForbidden, "RateLimitExceeded", false},
		{http.StatusForbidden, "QuotaExceeded", false},
		{http.StatusNotFound, "NoSuchUpload", false},
		{http.StatusPreconditionFailed, "PreconditionFailed", false},
		{http.StatusServiceUnavailable, "SlowDown", false},
		{http.StatusInternalServerError, "InternalError", false},
	} {
		t.Run(c.code, func(t *testing.T) {
			t.Parallel()
			s, _ := scriptedS3(t, func(w http.ResponseWriter, _ *http.Request) { replyError(w, c.status, c.code) })
			if _, err := s.Write(t.Context(), "f", strings.NewReader("x"), 1); err == nil || IsRefusal(err) != c.refusal {
				t.Errorf("write: %v, want refusal %v", err, c.refusal)
			}
			if c.status != http.StatusForbidden {
				return
			}
			if _, err := s.Stat(t.Context(), "f"); IsRefusal(err) != c.refusal || !strings.Contains(fmt.Sprint(err), "the reason ("+c.code+")") {
				t.Errorf("stat: %v, want refusal %v", err, c.refusal)
			}
		})
	}
}

func TestS3RevokedKeysAreNoRefusalOnceReplaced(t *testing.T) {
	var revoked atomic.Bool
	s, keyFile := scriptedS3(t, func(w http.ResponseWriter, r *http.Request) {
		if revoked.Load() && strings.Contains(r.Header.Get("Authorization"), "Credential=OLD/") {
			replyError(w, http.StatusForbidden, "InvalidAccessKeyId")
		}
	})
	for range 2 {
		if _, err := s.Write(t.Context(), "f", strings.NewReader("x"), 1); err != nil {
			t.Errorf("revoked %v: %v", revoked.Load(), err)
		}
		writeKeys(t, keyFile, "NEW")
		revoked.Store(true)
	}
}

func TestS3RemoveFailsOnlyForExistingFiles(t *testing.T) {
	s, _ := scriptedS3(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Query().Has("list-type"):
			_, _ = io.WriteString(w, `<ListBucketResult/>`)
		case r.Method == http.MethodDelete && !strings.HasSuffix(r.URL.Path, "/unknown"):
			replyError(w, http.StatusForbidden, "AccessDenied")
		case !strings.HasSuffix(r.URL.Path, "/kept"):
			replyError(w, http.StatusNotFound, "NoSuchKey")
		}
	})
	if err := s.Remove(t.Context(), "kept"); !IsRefusal(err) || !strings.Contains(err.Error(), "the reason") {
		t.Errorf("an existing file: %v", err)
	}
	for _, name := range []string{"missing", "unknown"} {
		if err := s.Remove(t.Context(), name); err != nil {
			t.Error(err)
		}
	}
}

// A multi-object delete has the status 200 even if it deletes nothing.
func TestS3RemoveReportsErrorsOfSingleKeys(t *testing.T) {
	for code, refusal := range map[string]bool{"AccessDenied": true, "ObjectLocked": true, "InternalError": false, "SlowDown": false} {
		s, _ := scriptedS3(t, func(w http.ResponseWriter, r *http.Request) {
			switch r.Method {
			case http.MethodDelete:
				w.WriteHeader(http.StatusNoContent)
			case http.MethodGet:
				_, _ = io.WriteString(w, `<ListBucketResult><Contents><Key>clusters/d/f</Key></Contents></ListBucketResult>`)
			case http.MethodPost:
				_, _ = fmt.Fprintf(w, `<DeleteResult><Error><Key>clusters/d/</Key><Code>NoSuchKey</Code></Error>
					<Error><Key>clusters/d/f</Key><Code>%s</Code><Message>the reason</Message></Error></DeleteResult>`, code)
			}
		})
		if err := s.Remove(t.Context(), "d"); IsRefusal(err) != refusal || !strings.Contains(fmt.Sprint(err), "the reason ("+code+")") {
			t.Errorf("%s: %v, want refusal %v", code, err, refusal)
		}
	}
}
