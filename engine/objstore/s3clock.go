package objstore

import (
	"net/http"
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sigv4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"pegasus/netcore/clustertime/timesource"
)

// maxLocalSkew is the error up to which the local clock dates a request. S3 allows 15 minutes.
const maxLocalSkew = time.Minute

// s3Clock is the transport of a bucket. The S3 client signs by the local clock and has no setting
// for that, so a request is signed again while that clock is wrong.
type s3Clock struct {
	next  http.RoundTripper
	login *credentials.Credentials
	*timesource.Source
}

// skewed reports whether requests are signed again. Their bodies must then not be signed in chunks,
// because each chunk's signature depends on the first.
func (c *s3Clock) skewed() bool { return time.Until(c.Now()).Abs() > maxLocalSkew }

var signatureScope = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=.*/\d{8}/([^/]*)/([^/]+)/aws4_request,`)

// RoundTrip implements http.RoundTripper.
func (c *s3Clock) RoundTrip(r *http.Request) (*http.Response, error) {
	if !c.skewed() {
		return c.next.RoundTrip(r)
	}
	scope := signatureScope.FindStringSubmatch(r.Header.Get("Authorization"))
	if scope == nil { // anonymous
		return c.next.RoundTrip(r)
	}
	r = r.Clone(r.Context())
	if err := c.sign(r, scope[1], scope[2]); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // err has the cause
		}
		return nil, err
	}
	return c.next.RoundTrip(r)
}

func (c *s3Clock) sign(r *http.Request, region, service string) error {
	key, err := c.login.GetWithContext(nil)
	if err != nil {
		return err
	}
	signer := sigv4.NewSigner(func(o *sigv4.SignerOptions) { o.DisableURIPathEscaping = true }) // as S3 requires
	login := aws.Credentials{AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken}
	return signer.SignHTTP(r.Context(), login, r, r.Header.Get("X-Amz-Content-Sha256"), service, region, c.Now())
}
