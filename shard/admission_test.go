package shard

import (
	"fmt"
	"strings"
	"testing"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// Clients that send no hash are judged by the key that their request is about. Scans are of no key.
func TestRequestsWithoutAHash(t *testing.T) {
	t.Parallel()
	p := &partition{gpid: proto.GPID{App: 1, Part: 2}}
	p.settings.ValidateHash, p.env.PartitionVersion = true, 3
	check := func(code proto.Code, args func([]byte) []byte, want proto.ErrCode) {
		t.Helper()
		if got := p.checkHash(&proto.Request{Code: code, Args: args(nil)}); got != want {
			t.Errorf("%v: %v, want %v", code, got, want)
		}
	}
	for i := range 16 {
		key, want := fmt.Sprint("k", i), proto.ErrOK
		if of, _ := fixture.PartOf(1, 4, key); of != p.gpid {
			want = proto.ErrParentPartitionMisused
		}
		check(proto.CodePut, fixture.PutArgs(key, "", "v"), want)
		check(proto.CodeMultiGet, (&proto.MultiGetRequest{HashKey: []byte(key)}).AppendArgs, want)
	}
	check(proto.CodeGetScanner, (&proto.GetScannerRequest{Start: fixture.RawKey("k0", ""), Stop: fixture.RawKey("l", "")}).AppendArgs, proto.ErrOK)
}

// The size limit applies only to client writes. Another cluster sends several writes in one
// request, and would retry it forever.
func TestLargeWritesOfOtherClusters(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.Limits.MaxWrite = 1000 })
	s.open(solo1, mem.New(mem.Options{}))
	var m proto.DuplicateRequest
	for i := range 3 {
		m.Entries.AddDuplicateEntry(&proto.DuplicateEntry{
			Timestamp: 1000, ClusterID: 7, Code: proto.CodePut, Args: fixture.PutArgs("k", fmt.Sprint(i), strings.Repeat("v", 900))(nil),
		})
	}
	var theirs, ours int32
	s.turn(func() {
		theirs = s.request(proto.CodeDuplicate, solo1, m.AppendArgs)
		ours = s.request(proto.CodePut, solo1, fixture.PutArgs("k", "", strings.Repeat("v", 1000)))
	})
	s.finish()
	s.want(theirs, proto.ErrOK)
	s.want(ours, proto.ErrInvalidData)
}

func TestAdmission(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, func(o *Options) { o.Limits.MaxWrite = 1000 })
	c.Table(1, 2, nil)
	cl := c.Dial()
	g, h := fixture.PartOf(1, 2, "k")
	cl.Put(1, 2, "k", "s", "v")
	get := func() proto.ErrCode {
		r := cl.Call(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
		return r.Code()
	}
	put := func() proto.ErrCode {
		r := cl.Call(proto.CodePut, g, h, fixture.PutArgs("k", "s", "v"))
		return r.Code()
	}
	env := func(k, v string) {
		c.Meta.SetEnvs(1, map[string]string{k: v})
		for i := range int32(2) {
			testenv.Eventually(t, "envs arrive", func() bool {
				return onPartition(c.Node, proto.GPID{App: 1, Part: i}, func(p *partition) bool { return p.app.Envs[k] == v })
			})
		}
	}
	for _, tc := range []struct {
		env      string
		get, put proto.ErrCode
		_        struct{}
	}{
		{env: "reconfig*read", get: proto.ErrInvalidState, put: proto.ErrOK},
		{env: "reconfig*write", get: proto.ErrOK, put: proto.ErrInvalidState},
		{env: "reconfig*all", get: proto.ErrInvalidState, put: proto.ErrInvalidState},
		{env: "nonsense", get: proto.ErrOK, put: proto.ErrOK},
		{env: "", get: proto.ErrOK, put: proto.ErrOK},
	} {
		env("replica.deny_client_request", tc.env)
		if e := get(); e != tc.get {
			t.Errorf("%q: get says %v, want %v", tc.env, e, tc.get)
		}
		if e := put(); e != tc.put {
			t.Errorf("%q: put says %v, want %v", tc.env, e, tc.put)
		}
	}
	// Refused in silence: the next reply is that of another request, and the session owes nothing.
	env("replica.deny_client_request", "timeout*all")
	for _, via := range []*fixture.Client{c.DialShard(0), c.DialShard(1)} {
		via.Add(proto.CodeGet, g, h, fixture.KeyArgs("k", "s"))
		via.Add(proto.CodePut, g, h, fixture.PutArgs("k", "s", "v"))
		r := via.Call(proto.CodeNegotiation, proto.GPID{}, 0, fixture.NoArgs)
		if r.Seq != via.Seq {
			t.Errorf("reply to %d", r.Seq)
		}
	}
	c.Quiet()
	env("replica.deny_client_request", "")

	if r := cl.Call(proto.CodePut, g, h, fixture.PutArgs("k", "s", strings.Repeat("x", 1000))); r.Code() != proto.ErrInvalidData {
		t.Errorf("put above max_write: %v", r.Code())
	}
	env("replica.split.validate_partition_hash", "true")
	if e := get(); e != proto.ErrOK {
		t.Errorf("right hash: %v", e)
	}
	r := cl.Call(proto.CodeGet, g, h+1, fixture.KeyArgs("k", "s"))
	if r.Code() != proto.ErrParentPartitionMisused {
		t.Errorf("wrong hash: %v", r.Code())
	}
	for _, tc := range []struct {
		code proto.Code
		g    proto.GPID
		want proto.ErrCode
	}{
		{proto.CodeGet, proto.GPID{App: 9, Part: 0}, proto.ErrObjectNotFound},
		{proto.CodeGet, proto.GPID{App: 1, Part: 77}, proto.ErrObjectNotFound},
		{proto.CodeGet, proto.GPID{App: 1, Part: -5}, proto.ErrObjectNotFound},
		{proto.CodeGet, proto.GPID{App: -1, Part: 0}, proto.ErrHandlerNotFound},
		{proto.CodeCMCreateApp, proto.GPID{}, proto.ErrHandlerNotFound},
		{proto.CodeQueryDiskInfo, proto.GPID{}, proto.ErrOK},
		{proto.CodeBulkLoad, g, proto.ErrNotImplemented},
	} {
		if r := cl.Call(tc.code, tc.g, 0, fixture.KeyArgs("k", "s")); r.Code() != tc.want {
			t.Errorf("%v for %v: %v, want %v", tc.code, tc.g, r.Code(), tc.want)
		}
	}
	c.Quiet()
}
