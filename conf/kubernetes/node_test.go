//go:build system

package kubernetes

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"
)

// node stands in for the scheduler and the kubelet. It runs the pods of a control plane as
// containers, with their probes and hooks. A container that ends by itself, fails its liveness
// probe, or outlasts the timeout of its hook fails the test.
type node struct {
	*engine
	t      *testing.T
	api    *controlPlane
	probes http.Transport
}

func startNode(t *testing.T, e *engine) *node {
	n := &node{engine: e, t: t, api: startControlPlane(t, e.dir)}
	n.probes.TLSClientConfig, n.probes.DisableKeepAlives = &tls.Config{InsecureSkipVerify: true}, true // as a kubelet
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		deletions := map[string]context.CancelFunc{}
		for sleep(t.Context(), 300*time.Millisecond) {
			var list struct{ Items []*apiPod }
			n.check(n.api.call(http.MethodGet, inNamespace+"pods", nil, &list))
			for _, p := range list.Items {
				if deletions[p.Metadata.UID] == nil {
					ctx, cancel := context.WithCancel(t.Context())
					deletions[p.Metadata.UID] = cancel
					running.Go(func() { n.check(n.runPod(ctx, p)) })
				}
				if p.Metadata.DeletionTimestamp != "" {
					deletions[p.Metadata.UID]()
				}
			}
		}
	})
	return n
}

func (n *node) check(err error) {
	if err != nil && n.t.Context().Err() == nil {
		n.t.Error(err)
	}
}

// sleep reports whether the context outlasts the duration.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// runPod runs a pod until its deletion ends the context.
func (n *node) runPod(ctx context.Context, p *apiPod) error {
	name, path := p.Metadata.Name, inNamespace+"pods/"+p.Metadata.Name
	l, err := n.connect()
	flags, flagsErr := n.runFlags(p, l)
	binding := object{"metadata": object{"name": name}, "target": object{"kind": "Node", "name": "test"}}
	if err := errors.Join(err, flagsErr, n.api.call(http.MethodPost, path+"/binding", binding, nil)); err != nil {
		return err
	}
	c, err := n.start(name, flags...)
	if err != nil {
		return err
	}
	n.names.set(p.host(), l.address)

	spec := &p.Spec.Containers[0]
	var probing sync.WaitGroup
	probing.Go(func() {
		n.probe(ctx, spec, spec.StartupProbe, l, func(ok bool) bool { return !ok })
		probing.Go(func() {
			n.probe(ctx, spec, spec.LivenessProbe, l, func(ok bool) bool {
				if !ok {
					n.check(fmt.Errorf("%s failed its liveness probe", name))
				}
				return ok
			})
		})
		n.probe(ctx, spec, spec.ReadinessProbe, l, func(ok bool) bool {
			ready := object{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ok], "lastTransitionTime": time.Now()}
			n.check(n.api.call(http.MethodPatch, path+"/status", object{"status": object{"phase": "Running", "conditions": []object{ready}}}, nil))
			return true
		})
	})
	select {
	case <-ctx.Done():
	case <-c.ended:
		return fmt.Errorf("%s ended by itself: %v", name, c.err)
	}
	probing.Wait()
	if n.t.Context().Err() != nil {
		return nil
	}

	began := time.Now()
	if hook := spec.Lifecycle.PreStop.Exec.Command; hook != nil {
		// The hook may fail, as when the meta servers stop too. From 124 on, the status is that of
		// timeout, sh or podman.
		out, err := n.exec(name, hook...)
		n.t.Logf("the hook of %s took %v; succeeded: %v; %.150q", name, time.Since(began).Round(time.Second), err == nil, out)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() >= 124 {
			n.check(err)
		}
	}
	n.check(c.stop())
	n.names.remove(p.host())
	return errors.Join(l.disconnect(), n.api.call(http.MethodDelete, path, object{"gracePeriodSeconds": 0}, nil))
}

// probe repeats a probe, and reports each change of its verdict until changed returns false.
func (n *node) probe(ctx context.Context, c *apiContainer, p apiProbe, l link, changed func(ok bool) bool) {
	client := http.Client{Transport: &n.probes, Timeout: time.Duration(p.TimeoutSeconds) * time.Second}
	var url string
	for _, port := range c.Ports {
		if port.Name == p.HTTPGet.Port {
			url = fmt.Sprintf("%s://%s:%d%s", strings.ToLower(p.HTTPGet.Scheme), l.address, port.ContainerPort, p.HTTPGet.Path)
		}
	}
	for passing, failures := false, 0; ctx.Err() == nil; sleep(ctx, time.Duration(p.PeriodSeconds)*time.Second) {
		failures++
		if response, err := client.Get(url); err == nil {
			response.Body.Close()
			if response.StatusCode < http.StatusBadRequest {
				failures = 0
			}
		}
		if failures == 0 && !passing || failures == p.FailureThreshold {
			passing = failures == 0
			if !changed(passing) {
				return
			}
		}
	}
}
