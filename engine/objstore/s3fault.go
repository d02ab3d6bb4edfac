package objstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// This file classifies S3 errors by the codes that Amazon, Google (the XML API of Cloud Storage),
// MinIO and Ceph document. The HTTP status is not enough: a slow connection, a conflicting change
// and expired credentials are all reported as client errors.

// transientCodes lists the codes of transient errors whose HTTP status suggests a permanent one.
var transientCodes = []string{
	"RequestTimeout", "IncompleteBody", // the request was too slow, or incomplete
	"BadDigest", "CrcMismatch", "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch", // corrupted in transit
	"OperationAborted", "ConditionalRequestConflict", minio.Conflict, // a conflicting change is in progress
	"RequestLimitExceeded", "RateLimitExceeded", "BandwidthLimitExceeded", "TooManyRequests", "Busy",
	minio.InternalError, "ServiceUnavailable", // of one key; see keyError
}

// expiredCredentialCodes lists the codes of expired credentials, whose source may have new ones by
// now. The last entry is a response without a body, and so without a code: Amazon sends it for a
// HEAD request with expired credentials.
var expiredCredentialCodes = []string{"ExpiredToken", "ExpiredTokenException", "RequestExpired", "TokenRefreshRequired", "400 Bad Request"}

// retry is retryPolicy.retry, and repeats a denied call once if the credentials have been replaced.
func (b *bucket) retry(ctx context.Context, call func() error) error {
	return b.retryPolicy.retry(ctx, func() error {
		source := &credentials.CredContext{Context: ctx}
		used, err := b.login.GetWithContext(source)
		if err != nil {
			return err
		}
		if err = call(); !errors.Is(err, ErrDenied) {
			return err
		}
		b.login.Expire()
		if current, loginErr := b.login.GetWithContext(source); loginErr != nil || current == used {
			return err
		}
		return call()
	})
}

// fault maps an S3 error response to this package's errors.
func (b *bucket) fault(err error) error {
	var answer minio.ErrorResponse
	if !errors.As(err, &answer) {
		return err
	}
	said := fmt.Errorf("%s (%s)", strings.TrimSuffix(answer.Error(), "."), answer.Code)
	switch code := answer.Code; {
	case code == minio.NoSuchKey:
		return ErrNotFound
	case code == minio.NoSuchBucket: // must not look like an empty bucket
		return permanentError{fmt.Errorf("bucket %s does not exist", b.name)}
	case code == minio.AuthorizationHeaderMalformed && b.anyRegion:
		return errors.New(answer.Message)
	case code == minio.PreconditionFailed:
		return retryLaterError{errors.New("the file was replaced while it was read")}
	case code == minio.NoSuchUpload, code == minio.InvalidPart: // a new upload may succeed
		return retryLaterError{said}
	case code == "RequestTimeTooSkewed":
		return retryLaterError{fmt.Errorf("%w: %w", ErrDenied, said)}
	case slices.Contains(expiredCredentialCodes, code):
		b.login.Expire()
		return said
	case slices.Contains(transientCodes, code), strings.Contains(code, "Throttl"), strings.HasPrefix(code, "SlowDown"):
		return said
	case strings.Contains(code, "Quota"), code == "XMinioStorageFull", answer.StatusCode == http.StatusInsufficientStorage:
		return fmt.Errorf("%w: %w", ErrFull, said)
	case code == "XMinioObjectTampered":
		return fmt.Errorf("%w: %w", ErrCorrupt, said)
	case answer.StatusCode == http.StatusUnauthorized, answer.StatusCode == http.StatusForbidden, code == minio.AccessDenied:
		return fmt.Errorf("%w: %w", ErrDenied, said)
	case code == "PermanentRedirect", !isTransientStatus(answer.StatusCode):
		return permanentError{said}
	}
	return said
}

// keyError returns the error of one key in a multi-object delete. It comes without a status, and
// providers have their own codes for retention, so an unknown code counts as a refusal.
func keyError(err error) error {
	answer, ok := errors.AsType[minio.ErrorResponse](err)
	switch {
	case !ok || answer.StatusCode != 0:
		return err
	case answer.Code == minio.NoSuchKey:
		return nil
	}
	answer.StatusCode = http.StatusBadRequest
	return answer
}

// isTransientStatus reports whether an HTTP status means that the server is busy or temporarily
// failing.
func isTransientStatus(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, 499: // 499 is nginx's "client closed request"
		return true
	case http.StatusNotImplemented:
		return false
	}
	return status >= 500 || status < 400 // or a truncated response
}
