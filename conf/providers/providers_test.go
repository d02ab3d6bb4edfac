package providers

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pegasus/conf"
)

func TestOpen(t *testing.T) {
	path := filepath.Join(t.TempDir(), "meta.toml")
	text := "[backup.provider.nas]\ntype = \"local_service\"\nroot = \".\"\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := conf.LoadMeta(path)
	if err != nil {
		t.Fatal(err)
	}
	b, err := Open(c.Backup, nil)
	if err != nil {
		t.Fatal(err)
	}
	if b.Root != "pegasus" || b.Disabled || b.FilesAtATime != 10 {
		t.Errorf("opened %+v", b)
	}
	nas, err := b.Providers.Get("nas")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nas.Write(t.Context(), "f", strings.NewReader("x"), 1); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(path), ".f.meta")); err != nil {
		t.Error(err)
	}
}

// At a byte per second this would take days.
func TestToolHasNotTheRatesOfTheServer(t *testing.T) {
	b, err := OpenForTool(conf.Backup{UploadRate: 1, DownloadRate: 1, Provider: map[string]conf.BackupProvider{
		"nas": {Type: "local_service", Root: t.TempDir()},
	}})
	if err != nil {
		t.Fatal(err)
	}
	nas, err := b.Providers.Get("nas")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	const size = 4 << 20
	if _, err := nas.Write(ctx, "f", strings.NewReader(strings.Repeat("x", size)), size); err != nil {
		t.Error(err)
	}
}
