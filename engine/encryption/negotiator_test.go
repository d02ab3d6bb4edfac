package encryption

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// challenger asks for a ticket before it reads the body, and then answers with its status.
type challenger struct {
	status int
	bodies []string // of the requests with a ticket
}

func (c *challenger) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	reply := httptest.NewRecorder()
	reply.Header().Set("WWW-Authenticate", "Negotiate")
	if r.Header.Get("Authorization") == "" {
		_, _ = r.Body.Read(make([]byte, 2)) // the transport had sent only this part
		reply.WriteHeader(http.StatusUnauthorized)
		return reply.Result(), nil
	}
	body, err := io.ReadAll(r.Body)
	c.bodies = append(c.bodies, string(body))
	reply.WriteHeader(c.status)
	return reply.Result(), err
}

func TestChallengedRequestIsRepeatedOnceWithItsWholeBody(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusUnauthorized} {
		service := &challenger{status: status}
		client := http.Client{Transport: negotiator{next: service, authorize: func(r *http.Request) error {
			r.Header.Set("Authorization", "Negotiate ticket")
			return nil
		}}}
		reply, err := client.Post("http://kms.invalid/", "text/plain", strings.NewReader("wrapped key"))
		must(t, err)
		reply.Body.Close()
		if reply.StatusCode != status || !slices.Equal(service.bodies, []string{"wrapped key"}) {
			t.Errorf("got status %d after the bodies %q, want %d after one", reply.StatusCode, service.bodies, status)
		}
	}
}
