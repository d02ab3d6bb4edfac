package objstore

import (
	"testing"
	"time"

	"pegasus/engine/objstore/seaweed"
)

// hasty is a retry policy that gives up quickly.
var hasty = retryPolicy{attempts: 4, pause: 5 * time.Millisecond, idleTimeout: time.Second}

func settingsFor(s *seaweed.Server, endpoint string) Settings {
	return Settings{
		Type: TypeS3, patience: hasty,
		S3: S3{Endpoint: endpoint, Region: "us-east-1", Bucket: s.Bucket, Prefix: "/clusters/", Login: Login{From: LoginFile, File: s.KeyFile}},
	}
}

func openWith(t *testing.T, s Settings) Store {
	t.Helper()
	store, err := Open(s)
	if err != nil {
		t.Fatal(err)
	}
	return store
}
