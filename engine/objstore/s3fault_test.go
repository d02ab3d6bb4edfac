//go:build system

package objstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pegasus/engine/objstore/seaweed"
)

// Error responses of servers that are not available to tests.
func TestS3Answers(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "A")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
	for _, c := range []struct {
		status int
		code   string
		is     error
		sent   int32 // expected number of requests
	}{
		{http.StatusInsufficientStorage, "XMinioStorageFull", ErrFull, 1},             // MinIO without space
		{http.StatusBadRequest, "XMinioAdminBucketQuotaExceeded", ErrFull, 1},         // MinIO, quota of a bucket
		{http.StatusForbidden, "QuotaExceeded", ErrFull, 1},                           // Ceph
		{http.StatusForbidden, "RequestTimeTooSkewed", ErrDenied, 1},                  // a clock that is wrong
		{http.StatusServiceUnavailable, "SlowDown", nil, int32(hasty.attempts)},       // too many requests
		{http.StatusInternalServerError, "InternalError", nil, int32(hasty.attempts)}, // or SeaweedFS without space
		{http.StatusBadRequest, "InvalidRequest", nil, 1},
	} {
		var sent atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sent.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(c.status)
			_, _ = fmt.Fprintf(w, `<Error><Code>%s</Code><Message>the server's words</Message></Error>`, c.code)
		}))
		settings := settingsFor(&seaweed.Server{Bucket: "b-1"}, server.URL)
		settings.S3.Login = Login{From: LoginEnvironment}
		_, err := openWith(t, settings).Write(t.Context(), "f", strings.NewReader("x"), 1)
		server.Close()
		if err == nil || !strings.Contains(err.Error(), "the server's words ("+c.code+")") || sent.Load() != c.sent {
			t.Errorf("%s after %d requests: %v", c.code, sent.Load(), err)
		}
		for _, kind := range []error{ErrNotFound, ErrDenied, ErrFull, ErrCorrupt} {
			if errors.Is(err, kind) != (c.is == kind) {
				t.Errorf("%s: %v, want %v", c.code, err, c.is)
			}
		}
	}
}

// Errors that a retry resolves, according to the documentation of Amazon, Google and MinIO.
func TestS3PassingAnswers(t *testing.T) {
	for _, c := range []struct {
		status int
		code   string
	}{
		{http.StatusBadRequest, "RequestTimeout"},
		{http.StatusBadRequest, "IncompleteBody"},
		{http.StatusBadRequest, "BadDigest"},
		{http.StatusBadRequest, "XAmzContentSHA256Mismatch"},
		{http.StatusBadRequest, "ThrottlingException"}, // from the KMS
		{http.StatusForbidden, "RateLimitExceeded"},
		{http.StatusConflict, "OperationAborted"},
		{http.StatusTemporaryRedirect, "TemporaryRedirect"},
		{http.StatusTooManyRequests, "TooManyRequests"},
		{http.StatusServiceUnavailable, "SlowDownWrite"},
		{http.StatusServiceUnavailable, "XMinioServerNotInitialized"},
	} {
		t.Run(c.code, func(t *testing.T) {
			t.Setenv("AWS_ACCESS_KEY_ID", "A")
			t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
			var sent atomic.Int32
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if sent.Add(1) == 1 {
					w.WriteHeader(c.status)
					_, _ = fmt.Fprintf(w, `<Error><Code>%s</Code><Message>the server's words</Message></Error>`, c.code)
				}
			}))
			defer server.Close()
			settings := settingsFor(&seaweed.Server{Bucket: "b-1"}, server.URL)
			settings.S3.Login = Login{From: LoginEnvironment}
			if _, err := openWith(t, settings).Write(t.Context(), "f", strings.NewReader("x"), 1); err != nil || sent.Load() != 2 {
				t.Errorf("%d requests, %v", sent.Load(), err)
			}
		})
	}
}

// Expired credentials are reloaded at once, even if the response has no body with the error code.
func TestS3ExpiredKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	keys := func(id string) {
		if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = "+id+"\naws_secret_access_key = hush\n"), 0o600); err != nil {
			t.Error(err)
		}
	}
	for _, method := range []string{http.MethodPut, http.MethodHead} {
		keys("OLD")
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if strings.Contains(r.Header.Get("Authorization"), "Credential=NEW/") {
				w.Header().Set("Last-Modified", "Tue, 01 Dec 2026 12:00:00 GMT")
				return
			}
			keys("NEW")
			w.WriteHeader(http.StatusBadRequest)
			if method != http.MethodHead {
				_, _ = io.WriteString(w, `<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>`)
			}
		}))
		settings := settingsFor(&seaweed.Server{Bucket: "b-1"}, server.URL)
		settings.S3.Login = Login{From: LoginFile, File: file}
		s := openWith(t, settings)
		var err error
		if method == http.MethodPut {
			_, err = s.Write(t.Context(), "f", strings.NewReader("x"), 1)
		} else {
			_, err = s.Stat(t.Context(), "f")
		}
		if err != nil {
			t.Errorf("%s: %v", method, err)
		}
		server.Close()
	}
}

// Without a region in the settings, it is the one that the server names.
func TestS3FindsRegion(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "A")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "b")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.URL.Query().Has("location"):
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `<Error><Code>AccessDenied</Code></Error>`)
		case !strings.Contains(r.Header.Get("Authorization"), "/eu-west-1/s3/"):
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `<Error><Code>AuthorizationHeaderMalformed</Code><Message>wrong region</Message><Region>eu-west-1</Region></Error>`)
		}
	}))
	defer server.Close()
	settings := settingsFor(&seaweed.Server{Bucket: "b-1"}, server.URL)
	settings.S3.Login, settings.S3.Region = Login{From: LoginEnvironment}, ""
	if _, err := openWith(t, settings).Write(t.Context(), "f", strings.NewReader("x"), 1); err != nil {
		t.Error(err)
	}
	settings.S3.Region = "us-east-1"
	if _, err := openWith(t, settings).Write(t.Context(), "f", strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), "wrong region") {
		t.Errorf("with the wrong region in the settings: %v", err)
	}
}

func TestS3Settings(t *testing.T) {
	for want, change := range map[string]func(*S3){
		"no bucket":                      func(s *S3) { s.Bucket = "" },
		"endpoint: want http":            func(s *S3) { s.Endpoint = "10.0.0.1:9000" },
		"a host and perhaps a port":      func(s *S3) { s.Endpoint = "http://user:hush@10.0.0.1" },
		"the endpoint must be https://":  func(s *S3) { s.Encryption, s.KeyFile = SSEC, "key" },
		"no file with credentials":       func(s *S3) { s.Login.File = "" },
		`credentials ""`:                 func(s *S3) { s.Login.From = "" },
		`unknown encryption "AES"`:       func(s *S3) { s.Encryption = "AES" },
		"prefix: access denied: the pat": func(s *S3) { s.Prefix = "a/../../b" },
	} {
		settings := settingsFor(&seaweed.Server{Bucket: "b-1", KeyFile: "keys"}, "http://127.0.0.1:1")
		change(&settings.S3)
		if _, err := Open(settings); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// A checkpoint of RocksDB 9 has an empty file, and S3 refuses an upload without Content-Length.
func TestS3SendsTheLengthOfAnEmptyFile(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "A")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Content-Length") != "0" || r.Header.Get("Content-MD5") == "" {
			w.WriteHeader(http.StatusLengthRequired)
		}
	}))
	defer server.Close()
	settings := settingsFor(&seaweed.Server{Bucket: "b-1"}, server.URL)
	settings.S3.Login = Login{From: LoginEnvironment}
	if _, err := openWith(t, settings).Write(t.Context(), "empty", strings.NewReader(""), 0); err != nil {
		t.Error(err)
	}
}
