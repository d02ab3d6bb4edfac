package compat

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/format/bulkload/bulkloadtest"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/netcore/proto/golden"
	"pegasus/netcore/testenv"
)

const (
	loadLook    = 20 * time.Millisecond
	behindTable = "temp"
)

// loadCluster is a cluster with a table, and a provider with the recorded files for it.
type loadCluster struct {
	*testcluster.Cluster
	t      *testing.T
	client *clientlib.Client
	meta   *link
	seq    int64
	held   string // the server that is stopped

	table, root, folder string
	store               objstore.Store
}

func newLoadCluster(t *testing.T, table string) *loadCluster {
	o := onebox.Options{Metas: 1, Replicas: 3, ReplicaExtra: localService, MetaExtra: localService}
	o.Tables = []onebox.Table{{Name: table, Partitions: bulkloadtest.Partitions, Replicas: 3}}
	if table == "bl_ok" {
		o.Tables = append(o.Tables, onebox.Table{Name: behindTable, Partitions: 8, Replicas: 3})
	}
	c := &loadCluster{t: t, Cluster: testcluster.Start(t, o), table: table, folder: bulkload.Folder("loads", "onebox", table)}
	c.root = filepath.Join(c.Dir, "backups")
	var err error
	c.client = c.Connect()
	c.meta, err = dialLink(c.Metas()[0], true)
	c.Must(err)
	t.Cleanup(func() { c.hold(""); c.meta.close() })
	c.store, err = objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: c.root})
	c.Must(err)
	c.Must(c.open(table).Set(t.Context(), []byte("pre0"), []byte("s"), []byte("before")))
	c.prepare("")
	return c
}

func (c *loadCluster) open(table string) *clientlib.Table {
	t, err := c.client.OpenTable(c.t.Context(), table)
	c.Must(err)
	return t
}

func (c *loadCluster) setEnv(table, name, value string) {
	c.Must(admin.New(c.client).SetEnvs(c.t.Context(), table, map[string]string{name: value}))
}

// hold pauses a replica server, and so the load, and resumes the previously paused one. "" pauses
// none.
func (c *loadCluster) hold(server string) {
	if server == c.held {
		return
	}
	if server != "" {
		c.Must(c.Pause(server))
	}
	if c.held != "" {
		c.Must(c.Resume(c.held))
	}
	c.held = server
}

// holdWrites lets a load that replica3 is holding finish its download but write no records, by
// pausing replica1 once that is ready.
func (c *loadCluster) holdWrites() {
	ready := func(members any) bool {
		state, _ := members.(map[string]any)[c.Replicas()[0]].(map[string]any)
		return state["download_progress"] == json.Number("100")
	}
	c.await(c.table, func(a map[string]any) bool {
		return !slices.ContainsFunc(a["bulk_load_states"].([]any), func(members any) bool { return !ready(members) })
	})
	c.hold("replica1")
}

// await polls the status until wanted accepts it.
func (c *loadCluster) await(table string, wanted func(answer map[string]any) bool) map[string]any {
	c.t.Helper()
	var got map[string]any
	testenv.Succeeds(c.t, "the status of the load", func() error {
		if got = c.status(table); !wanted(got) {
			return fmt.Errorf("it stays at %v", got)
		}
		return nil
	})
	return got
}

// ask sends a request with the native header, and returns the body of the answer.
func (c *loadCluster) ask(rpc string, request any) map[string]any {
	c.t.Helper()
	const asksInThriftBinary = 1 | 1<<6
	c.seq++
	frame, le := proto.AppendArgs(make([]byte, proto.NativeHeaderLen), request, 0), binary.LittleEndian
	copy(frame, "RDSN")
	le.PutUint32(frame[8:], proto.NativeHeaderLen)
	le.PutUint32(frame[16:], uint32(len(frame)-proto.NativeHeaderLen))
	le.PutUint64(frame[24:], uint64(c.seq))
	copy(frame[40:], rpc)
	le.PutUint64(frame[104:], asksInThriftBinary)
	le.PutUint32(frame[120:], uint32(testcluster.Timeout.Milliseconds()))
	c.Must(c.meta.send(frame, 0))
	reply, outcome := c.meta.await(c.seq, testcluster.Timeout)
	if outcome != golden.OutcomeReply {
		c.t.Fatalf("%s: %s", rpc, outcome)
	}
	resp, err := decode(true, rpc, reply)
	c.Must(err)
	body, ok := resp["body"].(map[string]any)
	if !ok {
		c.t.Fatalf("%s: %v", rpc, resp)
	}
	return body
}

func (c *loadCluster) status(table string) map[string]any {
	return c.ask(proto.CodeCMQueryBulkLoadStatus.String(), &proto.QueryBulkLoadRequest{AppName: table})
}

func (c *loadCluster) write(name string, content []byte) backup.File {
	info, err := c.store.Write(c.t.Context(), name, bytes.NewReader(content), int64(len(content)))
	c.Must(err)
	return backup.File{Name: info.Name, Size: info.Size, MD5: info.MD5}
}

// prepare restores the files, and then damages them as a recording's note describes.
func (c *loadCluster) prepare(note string) {
	ctx, table := c.t.Context(), c.open(c.table)
	c.Must(c.store.Remove(ctx, c.folder))
	bulkloadtest.Unpack(c.t, c.root)
	if c.folder != bulkloadtest.Folder {
		c.Must(os.Rename(filepath.Join(c.root, bulkloadtest.Folder), filepath.Join(c.root, c.folder)))
	}
	info := func(id, partitions int32) {
		c.Must(bulkload.WriteInfo(ctx, c.store, c.folder, bulkload.Info{AppID: id, AppName: c.table, PartitionCount: partitions}))
	}
	info(table.ID(), bulkloadtest.Partitions)
	switch note {
	case "", "other provider", "ingest_behind without the env":
	case "no bulk_load_info":
		c.Must(bulkload.RemoveInfo(ctx, c.store, c.folder))
	case "bulk_load_info is no JSON":
		c.write(path.Join(c.folder, "bulk_load_info"), []byte("no JSON"))
	case "bulk_load_info with another app id":
		info(table.ID()+1, bulkloadtest.Partitions)
	case "bulk_load_info with another partition count":
		info(table.ID(), 2*bulkloadtest.Partitions)
	case "partition 2: 1.sst damaged (same size, sidecar of the damaged file, md5 in bulk_load_metadata differs)":
		name := bulkload.FileName(c.folder, 2, "1.sst")
		content := c.read(name)
		content[100] ^= 1
		c.write(name, content)
	case "partition 1: 1.sst missing":
		c.Must(c.store.Remove(ctx, bulkload.FileName(c.folder, 1, "1.sst")))
	case "partition 0: bulk_load_metadata missing":
		c.Must(c.store.Remove(ctx, bulkload.FileName(c.folder, 0, "bulk_load_metadata")))
	case "partition 3: 1.sst is no SST file, sizes and md5 right":
		f := c.write(bulkload.FileName(c.folder, 3, "1.sst"), bytes.Repeat([]byte("text"), 500))
		c.Must(bulkload.WritePartition(ctx, c.store, c.folder, 3, []backup.File{f}))
	default:
		c.t.Fatalf("unknown note %q", note)
	}
}

func (c *loadCluster) read(name string) []byte {
	content, err := os.ReadFile(filepath.Join(c.root, name))
	c.Must(err)
	return content
}

// sameFilesEverywhere gives each partition of a table all the recorded files, where pegasus-spark
// would put them.
func (c *loadCluster) sameFilesEverywhere(table *clientlib.Table) {
	folder, count := bulkload.Folder("pegasus-bulkloader", "onebox", table.Name()), int32(table.Partitions())
	for to := range count {
		var files []backup.File
		for from := range int32(bulkloadtest.Partitions) {
			for _, name := range []string{"1.sst", "2.sst"} {
				content := c.read(bulkload.FileName(c.folder, from, name))
				files = append(files, c.write(bulkload.FileName(folder, to, fmt.Sprint(from, "-", name)), content))
			}
		}
		c.Must(bulkload.WritePartition(c.t.Context(), c.store, folder, to, files))
	}
	c.Must(bulkload.WriteInfo(c.t.Context(), c.store, folder, bulkload.Info{AppID: table.ID(), PartitionCount: count}))
}

// deleted stands for the value of a record that is not there.
const deleted = "(deleted)"

// hasRecords checks that a table has the recorded records, with the given changes.
func (c *loadCluster) hasRecords(table string, changed map[string]string) {
	c.t.Helper()
	want := map[string]string{}
	for _, r := range bulkloadtest.Records(c.t) {
		if r.Visible {
			want[r.HashKey+"/"+r.SortKey] = r.Value
		}
	}
	maps.Copy(want, changed)
	maps.DeleteFunc(want, func(_, v string) bool { return v == deleted })
	c.has(table, want)
}

// hasNoRecords checks that the table is as it was before any load.
func (c *loadCluster) hasNoRecords() { c.has(c.table, map[string]string{"pre0/s": "before"}) }

func (c *loadCluster) has(table string, want map[string]string) {
	c.t.Helper()
	s, err := c.open(table).GetOrderedScanner(c.t.Context(), nil)
	c.Must(err)
	got := map[string]string{}
	for r, err := range s.All(c.t.Context()) {
		c.Must(err)
		got[string(r.HashKey)+"/"+string(r.SortKey)] = string(r.Value)
	}
	if !maps.Equal(got, want) {
		c.t.Errorf("table %s has %d records, which are not the %d that it should", table, len(got), len(want))
	}
}
