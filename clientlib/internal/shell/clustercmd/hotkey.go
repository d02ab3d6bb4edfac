package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"pegasus/clientlib/admin"
	"pegasus/netcore/proto"
)

// detectHotkey asks one server, or without an address all members that answer the requests of a
// partition. It returns the first key that any of them has found.
func detectHotkey(ctx context.Context, a admin.Admin, address string, g proto.GPID,
	kind proto.HotkeyType, action proto.DetectAction) (key, hint string, err error) {
	members := []string{address}
	if address == "" {
		if members, err = answeringMembers(ctx, a, g, kind); err != nil {
			return "", "", err
		}
	}
	type answer struct {
		key, hint string
		err       error
	}
	for _, r := range each(members, func(member string) (r answer) {
		r.key, r.hint, r.err = a.DetectHotkey(ctx, member, g, kind, action)
		return r
	}) {
		if r.key != "" {
			return r.key, r.hint, r.err
		}
		hint, err = cmp.Or(hint, r.hint), cmp.Or(err, r.err)
	}
	return "", hint, err
}

func answeringMembers(ctx context.Context, a admin.Admin, g proto.GPID, kind proto.HotkeyType) ([]string, error) {
	tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(tables, func(t proto.AppInfo) bool { return t.AppID == g.App })
	if at < 0 {
		return nil, fmt.Errorf("no table has the ID %d", g.App)
	}
	cfg, err := a.Client().QueryConfig(ctx, tables[at].AppName)
	if err != nil {
		return nil, err
	}
	if g.Part < 0 || int(g.Part) >= len(cfg.Partitions) {
		return nil, fmt.Errorf("table %s has no partition %d", tables[at].AppName, g.Part)
	}
	p := &cfg.Partitions[g.Part]
	if PrimaryOf(p) == "" {
		return nil, fmt.Errorf("partition %v has no primary", g)
	}
	members := []string{PrimaryOf(p)}
	if kind == proto.HotkeyRead && tables[at].LocalReads() {
		members = append(members, SecondariesOf(p)...)
	}
	return members, nil
}
