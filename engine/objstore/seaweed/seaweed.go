// Package seaweed gives tests a real S3 server, SeaweedFS on loopback. .ci/deps installs it.
package seaweed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/childprocess"
	"pegasus/netcore/testenv/heldport"
)

// Server runs until the end of a test. It has one bucket.
type Server struct {
	Endpoint string
	Bucket   string
	KeyFile  string // in the format of ~/.aws/credentials
	Client   *minio.Client

	folder string
	cmd    *exec.Cmd
	ended  chan struct{}
}

// The keys of the only user.
const (
	AccessKey = "tester"
	SecretKey = "the secret of the tester"
)

const ready = 90 * time.Second

// Start returns when objects can be written. Further arguments are for `weed server`.
func Start(t testing.TB, args ...string) *Server {
	t.Helper()
	testenv.Integration(t)
	program := testenv.Program(t, "weed")
	// The path of a socket has to be short, unlike that of t.TempDir.
	folder, err := os.MkdirTemp("", "weed")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	s := &Server{Bucket: "backups", KeyFile: filepath.Join(folder, "credentials"), folder: folder}
	if err := errors.Join(os.Mkdir(filepath.Join(folder, "data"), 0o700),
		os.WriteFile(s.KeyFile, []byte("[default]\naws_access_key_id = "+AccessKey+"\naws_secret_access_key = "+SecretKey+"\n"), 0o600),
		os.WriteFile(filepath.Join(folder, "security.toml"), []byte("[s3.sse]\nkey = \"for SSE-S3\"\n"), 0o600),
		os.WriteFile(filepath.Join(folder, "s3.json"), []byte(users), 0o600)); err != nil {
		t.Fatal(err)
	}
	s.run(t, program, args)
	s.makeBucket(t)
	return s
}

const users = `{"identities": [{"name": "tester", "credentials": [{"accessKey": "` + AccessKey + `", "secretKey": "` + SecretKey + `"}],
	"actions": ["Admin", "Read", "List", "Tagging", "Write"]}]}`

// run starts the server without outside connections: its telemetry is on by default, and an
// environment variable would enable crash reports.
func (s *Server) run(t testing.TB, program string, args []string) {
	var ports [8]int
	for i := range ports {
		ports[i] = heldport.Take(t, 1)
	}
	flags := []string{
		"-config_dir=" + s.folder, "-logtostderr=true", "server",
		"-master.telemetry=false", "-master.telemetry.url=",
		"-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=" + filepath.Join(s.folder, "data"),
		"-filer.localSocket=" + filepath.Join(s.folder, "filer.sock"),
		"-s3", "-s3.config=" + filepath.Join(s.folder, "s3.json"),
		"-s3.port.iceberg=0", "-s3.localSocket=" + filepath.Join(s.folder, "s3.sock"),
		"-volume.max=100", "-master.volumeSizeLimitMB=64",
	}
	for i, name := range []string{"master", "volume", "filer", "s3"} {
		grpc := strconv.Itoa(ports[2*i+1])
		flags = append(flags, "-"+name+".port="+strconv.Itoa(ports[2*i]), "-"+name+".port.grpc="+grpc)
		// It creates these sockets in addition to the configured ones.
		t.Cleanup(func() { os.Remove("/tmp/seaweedfs-" + name + "-grpc-" + grpc + ".sock") })
	}
	s.Endpoint = "http://127.0.0.1:" + strconv.Itoa(ports[6])
	log, err := os.Create(s.log())
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	s.cmd = exec.Command(program, append(flags, args...)...)
	s.cmd.Dir, s.cmd.Stdout, s.cmd.Stderr = s.folder, log, log
	s.cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.folder, "TMPDIR=" + s.folder}
	if err := childprocess.Start(s.cmd); err != nil {
		t.Fatal(err)
	}
	s.ended = make(chan struct{})
	go func() {
		defer close(s.ended)
		_ = s.cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = s.cmd.Process.Kill()
		<-s.ended
	})
}

// LockedBucket creates a bucket with Object Lock that retains every version for a day, and returns
// its name.
func (s *Server) LockedBucket(t testing.TB) string {
	t.Helper()
	const name = "locked"
	err := s.Client.MakeBucket(t.Context(), name, minio.MakeBucketOptions{ObjectLocking: true})
	if err == nil {
		err = s.Client.SetObjectLockConfig(t.Context(), name, new(minio.Compliance), new(uint(1)), new(minio.Days))
	}
	if err == nil { // the first write takes seconds, because it allocates the bucket's volumes
		_, err = s.Client.PutObject(t.Context(), name, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{SendContentMd5: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	return name
}

func (s *Server) log() string { return filepath.Join(s.folder, "log") }

func (s *Server) makeBucket(t testing.TB) {
	client, err := minio.New(strings.TrimPrefix(s.Endpoint, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Client = client
	ctx, cancel := context.WithTimeout(t.Context(), ready)
	defer cancel()
	for {
		err := client.MakeBucket(ctx, s.Bucket, minio.MakeBucketOptions{})
		if err == nil || minio.ToErrorResponse(err).Code == minio.BucketAlreadyOwnedByYou {
			if _, err = client.PutObject(ctx, s.Bucket, "ready", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err == nil {
				err = client.RemoveObject(ctx, s.Bucket, "ready", minio.RemoveObjectOptions{})
			}
		}
		if err == nil {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
			continue
		case <-s.ended:
			err = fmt.Errorf("it has ended: %w", err)
		case <-ctx.Done():
		}
		text, _ := os.ReadFile(s.log())
		t.Fatalf("the S3 server does not start: %v\n%s", err, text[max(0, len(text)-4000):])
	}
}
