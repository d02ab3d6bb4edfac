package wholekey

import (
	"fmt"
	"os"
)

// tempFile is an append-only temporary file, created by its first write.
type tempFile struct {
	file *os.File
	size int64
}

func (t *tempFile) Write(b []byte) (n int, err error) {
	if t.file == nil {
		if t.file, err = os.CreateTemp("", "pegasus-keys-"); err == nil {
			// Nothing remains if the process is killed. Windows refuses, and close removes it.
			_ = os.Remove(t.file.Name())
		}
	}
	if err == nil {
		n, err = t.file.WriteAt(b, t.size)
	}
	t.size += int64(n)
	return n, tempFileError(err)
}

// tempFileError names the folder in the error of a temporary file, if there is one.
func tempFileError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot buffer records in $TMPDIR: %w", err)
}

func (t *tempFile) close() {
	if t.file != nil {
		_ = t.file.Close() // its content is no longer needed
		_ = os.Remove(t.file.Name())
	}
	*t = tempFile{}
}
