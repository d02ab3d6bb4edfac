package perf

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"pegasus/netcore/testenv/childprocess"
	"pegasus/netcore/testenv/heldport"
)

const (
	etcdMembers  = 3
	etcdElection = 30 * time.Second // bounds the wait for a leader
)

// EtcdGroup is a cluster of three etcd members on this machine.
type EtcdGroup struct {
	Processes []Process
	members   []*exec.Cmd
	addresses []string
	freePorts func()
}

// StartEtcdGroup starts members with the default settings, except those in args. Without the
// program, the error is an exec.ErrNotFound.
func StartEtcdGroup(ctx context.Context, dir string, args ...string) (*EtcdGroup, error) {
	port, free, err := heldport.Reserve(2 * etcdMembers)
	if err != nil {
		return nil, err
	}
	g := &EtcdGroup{freePorts: free}
	var peers []string
	for i := range etcdMembers {
		g.addresses = append(g.addresses, fmt.Sprint("127.0.0.1:", port+i))
		peers = append(peers, fmt.Sprintf("etcd%d=http://127.0.0.1:%d", i+1, port+etcdMembers+i))
	}
	for i, address := range g.addresses {
		name, peer, _ := strings.Cut(peers[i], "=")
		cmd := exec.Command("etcd", append([]string{
			"--name", name, "--data-dir", filepath.Join(dir, name),
			"--listen-client-urls", "http://" + address, "--advertise-client-urls", "http://" + address,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(peers, ","), "--logger", "zap", "--log-level", "error",
		}, args...)...)
		if err := childprocess.Start(cmd); err != nil {
			return nil, errors.Join(err, g.Close())
		}
		g.members = append(g.members, cmd)
		g.Processes = append(g.Processes, Process{PID: cmd.Process.Pid, Name: name})
	}
	return g, nil
}

// Leader returns a driver for the leader, which saves etcd the forwarding of requests.
func (g *EtcdGroup) Leader(ctx context.Context) (*Etcd, error) {
	client := http.Client{Timeout: versionTimeout}
	defer client.CloseIdleConnections()
	var lastErr error
	for end := time.Now().Add(etcdElection); ctx.Err() == nil && time.Now().Before(end); {
		for _, address := range g.addresses {
			resp, err := client.Get("http://" + address + "/metrics")
			if err != nil {
				lastErr = err
				continue
			}
			text, _ := io.ReadAll(resp.Body) // a truncated reply is tried again
			_ = resp.Body.Close()
			if bytes.Contains(text, []byte("\netcd_server_is_leader 1\n")) {
				return &Etcd{Address: address}, nil
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil, errors.Join(fmt.Errorf("no member has become the leader: %s", g.members[0]), lastErr)
}

// Close ends the members.
func (g *EtcdGroup) Close() (err error) {
	for _, cmd := range g.members {
		err = errors.Join(err, cmd.Process.Kill())
		_ = cmd.Wait() // it was killed
	}
	g.freePorts()
	return err
}
