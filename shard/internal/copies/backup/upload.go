package backup

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	format "pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// describe verifies the local checkpoint and lists its files.
func (b *partitionBackup) describe(ctx context.Context, t format.Table) error {
	if err := b.verify(ctx); err != nil {
		return err
	}
	part := &format.Partition{
		Table: t, Index: b.order.GPID.Part, Folder: format.FolderOf(b.server.o.Host, b.server.o.Port),
		Checkpoint: format.Checkpoint{Decree: b.local.decree, Time: b.local.time, Pool: format.Flag(b.order.Incremental), Cut: b.cut.Load()},
	}
	files := b.server.o.Dirs.Files()
	names, err := files.List(b.local.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		info, err := files.Stat(filepath.Join(b.local.dir, name))
		if err != nil {
			return err
		}
		part.Files = append(part.Files, format.File{Name: name, Size: info.Size})
		part.Total += info.Size
	}
	b.part = part
	b.done.Store(0)
	return nil
}

// verifiedFile is a file at the provider that has been read back.
type verifiedFile struct{ path, md5 string }

// verifiedFiles returns the files that an earlier cut or an older backup has uploaded.
func (b *partitionBackup) verifiedFiles(ctx context.Context, store objstore.Store) (map[verifiedFile]bool, error) {
	var older *format.Partition
	if b.order.Incremental {
		var err error
		if older, err = format.Older(ctx, store, b.part.Table, b.part.Index); err != nil {
			return nil, err
		}
	}
	sound := map[verifiedFile]bool{}
	for _, p := range []*format.Partition{older, b.earlier} {
		for i := 0; p != nil && i < len(p.Files); i++ {
			if f := p.Files[i]; f.MD5 != "" {
				sound[verifiedFile{p.Path(f), f.MD5}] = true
			}
		}
	}
	return sound, nil
}

// upload is uploadFiles. After a refusal it starts again, once, in a folder of its own, because the
// provider may refuse only to delete or overwrite the files of an earlier cut.
func (b *partitionBackup) upload(ctx context.Context, store objstore.Store, finish func(*format.Partition, context.Context, objstore.Store) error) error {
	err := b.uploadFiles(ctx, store, finish)
	own := fmt.Sprintf("%s_%d", format.FolderOf(b.server.o.Host, b.server.o.Port), cmp.Or(b.part.Cut, b.part.Time))
	if !objstore.IsRefusal(err) || b.part.Folder == own {
		return err
	}
	b.part.Folder = own
	for i := range b.part.Files {
		b.part.Files[i].MD5 = ""
	}
	b.done.Store(0)
	return b.uploadFiles(ctx, store, finish)
}

// uploadFiles sends the files that the provider lacks, reads them all back, and ends with finish.
func (b *partitionBackup) uploadFiles(ctx context.Context, store objstore.Store, finish func(*format.Partition, context.Context, objstore.Store) error) error {
	sound, err := b.verifiedFiles(ctx, store)
	if err == nil {
		err = b.part.Begin(ctx, store)
	}
	if err != nil {
		return err
	}
	b.unsent.Store(int64(len(b.part.Files)))
	b.setStep(proto.BackupUploading, func(s *proto.BackupState) { s.Total, s.Decree = b.part.Total, b.part.Decree })
	err = b.server.each(ctx, len(b.part.Files), func(ctx context.Context, i int) error {
		f := &b.part.Files[i]
		if f.MD5 != "" {
			b.unsent.Add(-1)
			return nil // by an earlier attempt
		}
		sum, err := b.file(ctx, store, *f, sound)
		if err == nil {
			f.MD5 = sum
			b.done.Add(f.Size)
		}
		return err
	})
	// The directory alone suffices: earlier releases take it for a write from the future.
	if err == nil && b.local.transactions {
		err = format.WriteVersion(ctx, store, b.part.Table, clusterversion.Transactions)
	}
	if err == nil {
		err = finish(b.part, ctx, store)
	}
	if err == nil {
		b.finished(b.part)
	}
	return err
}

// file makes sure that the provider has a verified copy of a file, and returns its checksum.
func (b *partitionBackup) file(ctx context.Context, store objstore.Store, f format.File, sound map[verifiedFile]bool) (sum string, err error) {
	from, err := openLocal(b.server.o.Dirs.Files(), filepath.Join(b.local.dir, f.Name))
	if err != nil {
		return "", err
	}
	defer from.Close()
	if b.part.Pooled(f) { // its path depends on it
		if f.MD5, err = sumOf(ctx, from); err != nil {
			return "", err
		}
	}
	there, err := b.alreadyUploaded(ctx, store, from, &f)
	if err == nil && !there {
		err = b.write(ctx, store, from, &f)
	}
	if objstore.IsRefusal(err) { // perhaps of an overwrite, by a request that was repeated after a lost response
		if arrived, statErr := b.alreadyUploaded(ctx, store, from, &f); arrived || statErr != nil {
			err = statErr
		}
	}
	if err != nil {
		return "", err
	}
	b.unsent.Add(-1)
	if there && sound[verifiedFile{b.part.Path(f), f.MD5}] {
		return f.MD5, nil
	}
	err = b.compare(ctx, store, from, f)
	if there && absent(err) { // the provider's copy was silently corrupted
		if err = b.write(ctx, store, from, &f); err == nil {
			err = b.compare(ctx, store, from, f)
		}
	}
	return f.MD5, err
}

// compare reads a file back. The local file was just read, so it is in the page cache.
func (b *partitionBackup) compare(ctx context.Context, store objstore.Store, from *localFile, f format.File) error {
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return b.part.Compare(ctx, store, f, from)
}

// alreadyUploaded reports whether the provider's metadata says that it already has the file.
func (b *partitionBackup) alreadyUploaded(ctx context.Context, store objstore.Store, from *localFile, f *format.File) (bool, error) {
	have, err := store.Stat(ctx, b.part.Path(*f))
	if absent(err) || err == nil && have.Size != f.Size {
		return false, nil
	}
	if err == nil && f.MD5 == "" {
		f.MD5, err = sumOf(ctx, from)
	}
	return err == nil && (have.MD5 == f.MD5 || have.MD5 == ""), err
}

// write uploads a file and sets its checksum.
func (b *partitionBackup) write(ctx context.Context, store objstore.Store, from *localFile, f *format.File) error {
	sent, err := store.Write(ctx, b.part.Path(*f), from, f.Size)
	if err != nil {
		return err
	}
	if f.MD5 != "" && sent.MD5 != f.MD5 {
		return fmt.Errorf("%s was read with checksum %s, then with %s: the disk is not to be trusted", from.name, f.MD5, sent.MD5)
	}
	f.MD5 = sent.MD5
	return nil
}

// localFile is a local file that is read sequentially.
type localFile struct {
	*io.SectionReader
	file disk.File
	name string
}

func openLocal(files disk.FS, name string) (*localFile, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &localFile{io.NewSectionReader(f, 0, size), f, name}, nil
}

func (f *localFile) Close() error { return f.file.Close() }

// Checksum returns the MD5 of a local file.
func Checksum(ctx context.Context, files disk.FS, name string) (string, error) {
	f, err := openLocal(files, name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return sumOf(ctx, f)
}

// sumOf returns the MD5 of a whole file.
func sumOf(ctx context.Context, f io.ReadSeeker) (string, error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	sum := md5.New()
	buf := make([]byte, 256<<10)
	for {
		n, err := f.Read(buf)
		sum.Write(buf[:n])
		if errors.Is(err, io.EOF) {
			return hex.EncodeToString(sum.Sum(nil)), nil
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return "", err
		}
	}
}
