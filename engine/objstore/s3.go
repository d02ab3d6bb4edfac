package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// bucket is a prefix in a bucket of S3 or a compatible service. Names are keys below the prefix; a
// folder exists while it has objects.
//
// The checksum of a file is stored as object metadata, because the ETag is not a checksum for
// multipart or encrypted objects. Metadata precedes the content, so a file is read twice, first for
// the checksum.
type bucket struct {
	clock   *s3Clock
	client  *minio.Core
	login   *credentials.Credentials
	name    string
	prefix  string // empty, or ends with a slash
	sse     encrypt.ServerSide
	traffic *traffic
	retryPolicy
	// anyRegion lets the client discover the region, which it learns from a rejection.
	anyRegion bool
}

const (
	sumKey = "Md5" // x-amz-meta-md5, as it comes back
	// onePart is the threshold and the part size of multipart uploads, and so the amount that is
	// resent after a connection failure. Nothing is buffered, so it costs no memory.
	onePart  = 32 << 20
	maxParts = 10_000 // of S3
)

func (b *bucket) key(name string) string { return b.prefix + name }

// inside returns the key prefix of a folder's contents.
func (b *bucket) inside(folder string) string {
	if folder == "" {
		return b.prefix
	}
	return b.key(folder) + "/"
}

// toRead returns the encryption that requests for existing objects must specify: only SSE-C, whose
// key the server does not keep.
func (b *bucket) toRead() encrypt.ServerSide {
	if b.sse != nil && b.sse.Type() == encrypt.SSEC {
		return b.sse
	}
	return nil
}

func (b *bucket) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (Info, error) {
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return Info{}, err
	}
	sum, partSums, err := checksums(&contextReader{ctx, io.LimitReader(from, size+1)}, size)
	if err != nil {
		return Info{}, err
	}
	info := Info{Name: path.Base(name), Size: size, MD5: hex.EncodeToString(sum)}
	opts := minio.PutObjectOptions{
		ContentType:          "application/octet-stream",
		UserMetadata:         map[string]string{sumKey: info.MD5},
		ServerSideEncryption: b.sse,
	}
	if size > onePart {
		return info, b.writeParts(ctx, name, from, info, partSums, opts)
	}
	return info, b.retry(ctx, func() error {
		body := &section{source: from, size: size, sending: b.traffic, ctx: ctx}
		defer body.revoke()
		// With a streaming signature, minio-go would send an empty file without Content-Length.
		opts.DisableContentSha256 = b.clock.skewed() || size == 0
		_, err := b.client.PutObject(ctx, b.name, b.key(name), body, size, partSums[0], "", opts)
		return b.fault(err)
	})
}

// partSize returns the size of all parts of a file but the last.
func partSize(size int64) int64 { return max(onePart, (size+maxParts-1)/maxParts) }

// checksums returns the MD5 of a file and the Content-MD5 of each part, without which a bucket with
// Object Lock refuses an upload. An empty file has one part.
func checksums(from io.Reader, size int64) (sum []byte, partSums []string, err error) {
	whole, read := md5.New(), int64(0)
	for at := int64(0); at == 0 || at < size; at += partSize(size) {
		part, to := whole, io.Writer(whole) // the first part is a prefix, so one hash serves both
		if at > 0 {
			part = md5.New()
			to = io.MultiWriter(whole, part)
		}
		n, err := io.Copy(to, io.LimitReader(from, partSize(size)))
		if err != nil {
			return nil, nil, err
		}
		read += n
		partSums = append(partSums, base64.StdEncoding.EncodeToString(part.Sum(nil)))
	}
	excess, err := io.Copy(io.Discard, from)
	if err == nil && read+excess != size {
		err = errSourceSize(size)
	}
	return whole.Sum(nil), partSums, err
}

func (b *bucket) writeParts(ctx context.Context, name string, from io.ReadSeeker, info Info, partSums []string, opts minio.PutObjectOptions) error {
	var upload string
	if err := b.retry(ctx, func() (err error) {
		upload, err = b.client.NewMultipartUpload(ctx, b.name, b.key(name), opts)
		return b.fault(err)
	}); err != nil {
		return err
	}
	err := b.sendParts(ctx, name, from, info, partSums, upload)
	if err != nil { // uploaded parts are billed until they are removed
		late, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = b.client.AbortMultipartUpload(late, b.name, b.key(name), upload)
	}
	return err
}

func (b *bucket) sendParts(ctx context.Context, name string, from io.ReadSeeker, info Info, partSums []string, upload string) error {
	part := partSize(info.Size)
	var sent []minio.CompletePart
	for at := int64(0); at < info.Size; at += part {
		number, size := len(sent)+1, min(part, info.Size-at)
		if err := b.retry(ctx, func() error {
			body := &section{source: from, start: at, size: size, sending: b.traffic, ctx: ctx}
			defer body.revoke()
			opts := minio.PutObjectPartOptions{Md5Base64: partSums[number-1], SSE: b.toRead(), DisableContentSha256: b.clock.skewed()}
			done, err := b.client.PutObjectPart(ctx, b.name, b.key(name), upload, number, body, size, opts)
			if err == nil {
				sent = append(sent, minio.CompletePart{PartNumber: number, ETag: done.ETag})
			}
			return b.fault(err)
		}); err != nil {
			return err
		}
	}
	repeated := false
	return b.retry(ctx, func() error {
		_, err := b.client.CompleteMultipartUpload(ctx, b.name, b.key(name), upload, sent, minio.PutObjectOptions{ServerSideEncryption: b.toRead()})
		if repeated && minio.ToErrorResponse(err).Code == minio.NoSuchUpload {
			// If the object matches, an earlier attempt succeeded and only its response was lost.
			if there, statErr := b.Stat(ctx, name); statErr == nil && there == info {
				return nil
			}
		}
		repeated = true
		return b.fault(err)
	})
}

func (b *bucket) Read(ctx context.Context, name string) (io.ReadCloser, Info, error) {
	o := &object{b: b, ctx: ctx, name: name}
	if err := o.open(); err != nil {
		return nil, Info{}, err
	}
	return b.traffic.receiving(ctx, o, o.info.Size), o.info, nil
}

// object is a download that resumes after a connection failure.
type object struct {
	b     *bucket
	ctx   context.Context
	name  string
	info  Info
	etag  string // of the version being read, as the object may be replaced meanwhile
	at    int64
	body  io.ReadCloser
	tries int // since the last byte
}

func (o *object) open() error {
	return o.b.retry(o.ctx, func() error {
		opts := minio.GetObjectOptions{ServerSideEncryption: o.b.toRead()}
		if o.at > 0 {
			if err := errors.Join(opts.SetRange(o.at, 0), opts.SetMatchETag(o.etag)); err != nil {
				return err
			}
		}
		body, have, _, err := o.b.client.GetObject(o.ctx, o.b.name, o.b.key(o.name), opts)
		if err != nil {
			return o.b.fault(err)
		}
		// Servers with real folders, such as SeaweedFS, return a folder as an empty object. Every
		// stored object has an ETag.
		if have.ETag == "" && have.Size == 0 {
			_ = body.Close()
			return ErrNotFound
		}
		if o.body == nil {
			o.info, o.etag = infoOf(o.name, have), have.ETag
		}
		o.body = body
		return nil
	})
}

func infoOf(name string, o minio.ObjectInfo) Info {
	return Info{Name: path.Base(name), Size: o.Size, MD5: o.UserMetadata[sumKey]}
}

func (o *object) Read(p []byte) (int, error) {
	for {
		n, err := o.body.Read(p)
		o.at += int64(n)
		if n > 0 {
			o.tries = 0
			return n, nil // an error comes again with the next call
		}
		if err == nil || o.at >= o.info.Size {
			return 0, err
		}
		if o.tries++; o.tries > o.b.attempts || o.ctx.Err() != nil {
			return 0, err
		}
		o.body.Close()
		if err := o.open(); err != nil {
			return 0, err
		}
	}
}

func (o *object) Close() error { return o.body.Close() }

func (b *bucket) Stat(ctx context.Context, name string) (info Info, err error) {
	if name == "" {
		_, err := b.list(ctx, "", 1)
		return Info{Name: "/", Folder: true}, err
	}
	err = b.retry(ctx, func() error {
		have, err := b.client.StatObject(ctx, b.name, b.key(name), minio.StatObjectOptions{ServerSideEncryption: b.toRead()})
		info = infoOf(name, have)
		return b.fault(err)
	})
	if errors.Is(err, ErrDenied) {
		// A HEAD response has no body, so only a GET tells the reason, which may be a transient one.
		o := &object{b: b, ctx: ctx, name: name}
		if err = o.open(); err == nil {
			return o.info, o.Close()
		}
	}
	if errors.Is(err, ErrNotFound) {
		// A missing bucket looks like a missing object until it is listed.
		if _, err = b.list(ctx, name, 1); err == nil {
			return Info{Name: path.Base(name), Folder: true}, nil
		}
	}
	return info, err
}

func (b *bucket) List(ctx context.Context, folder string) ([]Info, error) {
	return b.list(ctx, folder, 0)
}

// list returns the entries of a folder, at most limit of them unless it is 0.
func (b *bucket) list(ctx context.Context, folder string, limit int) ([]Info, error) {
	var list []Info
	err := b.retry(ctx, func() error {
		list = []Info{}
		within := b.inside(folder)
		for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: within, MaxKeys: limit}) {
			if o.Err != nil {
				return b.fault(o.Err)
			}
			name, isFolder := strings.CutSuffix(strings.TrimPrefix(o.Key, within), "/")
			switch {
			case name == "": // some tools mark a folder with an object of its name
			case isFolder:
				list = append(list, Info{Name: name, Folder: true})
			default:
				list = append(list, Info{Name: name, Size: o.Size})
			}
			if limit > 0 && len(list) >= limit {
				break
			}
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if len(list) == 0 && folder != "" {
		return nil, ErrNotFound
	}
	slices.SortFunc(list, byName)
	return list, nil
}

func (b *bucket) Remove(ctx context.Context, name string) error {
	return b.retry(ctx, func() error {
		if err := b.removeObject(ctx, name); err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
		var listErr error
		found := func(yield func(minio.ObjectInfo) bool) {
			folders := map[string]bool{}
			for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: b.inside(name), Recursive: true}) {
				if listErr = o.Err; listErr != nil || !yield(o) {
					return
				}
				for dir := path.Dir(o.Key); len(dir) >= len(b.key(name)) && !folders[dir]; dir = path.Dir(dir) {
					folders[dir] = true
				}
			}
			// Some servers have real folders, which would remain. Children are removed first.
			for _, dir := range slices.Backward(slices.Sorted(maps.Keys(folders))) {
				if !yield(minio.ObjectInfo{Key: dir + "/"}) {
					return
				}
			}
		}
		results, err := b.client.RemoveObjectsWithIter(ctx, b.name, found, minio.RemoveObjectsOptions{})
		if err != nil {
			return b.fault(err)
		}
		for r := range results {
			err = cmp.Or(err, keyError(r.Err))
		}
		return b.fault(errors.Join(ctx.Err(), listErr, err))
	})
}

// removeObject deletes one object. It names no version, so a versioned bucket adds a delete marker,
// which Object Lock allows.
func (b *bucket) removeObject(ctx context.Context, name string) error {
	err := b.fault(b.client.RemoveObject(ctx, b.name, b.key(name), minio.RemoveObjectOptions{}))
	if !IsRefusal(err) {
		return err
	}
	// A policy against deletes also refuses those of missing objects.
	_, statErr := b.client.StatObject(ctx, b.name, b.key(name), minio.StatObjectOptions{ServerSideEncryption: b.toRead()})
	if statErr = b.fault(statErr); statErr != nil && !IsRefusal(statErr) {
		return statErr
	}
	return err
}
