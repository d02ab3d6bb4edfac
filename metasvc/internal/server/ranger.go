package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/metasvc/core"
	"pegasus/metasvc/core/acl"
	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

// RangerOptions say where the policies of Apache Ranger are.
type RangerOptions struct {
	// Source is a file, a URL, or NoRanger. If it is empty, the current policies stay in force, so
	// a meta server whose configuration lacks the source cannot open the cluster by becoming the
	// leader.
	Source   string
	Interval time.Duration // at which the leader polls the source
	Legacy   string        // database of tables whose names have none
}

// NoRanger is the source that returns authorization to grants.
const NoRanger = "none"

const (
	rangerTimeout = 10 * time.Second
	// maxPolicies limits the document, in bytes. Its translation must fit in access.Snapshot.
	maxPolicies = 16 << 20
)

// rangerPoller polls the policies on the leader. A failed read changes nothing.
type rangerPoller struct {
	s     *Server
	ended sync.WaitGroup

	// Owned by the loop.
	Problem     string   // why the last poll failed; "" if it succeeded
	Unsupported []string // of the policies that were read last
}

func (r *rangerPoller) start() {
	if r.s.Options.Ranger.Source == "" {
		return
	}
	r.ended.Go(func() {
		ticker := time.NewTicker(r.s.Options.Ranger.Interval)
		defer ticker.Stop()
		for {
			leads := false
			if !r.s.OnLoop(func() { leads = r.s.Core.Role() == core.Leading }) {
				return
			}
			if leads {
				r.listBackups()
			}
			select {
			case <-r.s.Running.Done():
				return
			case <-ticker.C:
			}
		}
	})
}

// listBackups reads the policies and passes them to the core.
func (r *rangerPoller) listBackups() {
	policies, err := r.read()
	if r.s.Running.Err() != nil {
		return
	}
	r.s.OnLoop(func() {
		if err != nil {
			r.setProblem(err.Error())
			return
		}
		if now := r.s.Core.State().Access().Ranger; policies != nil && now != nil && policies.Version < now.Version && !policies.Replaces(now) {
			r.setProblem(fmt.Sprintf("%s has version %d, older than %d, which is in force", r.s.Options.Ranger.Source, policies.Version, now.Version))
			return
		}
		r.noteUnsupported(policies)
		r.s.Request(&acl.RangerRequest{Policies: policies}, Call{Render: func(a *core.Reply) {
			switch resp, ok := a.Body.(*core.AdminResponse); {
			case !ok || resp.Err == proto.ErrForwardToOthers || resp.Err == proto.ErrServiceNotActive: // the next leader will poll
			case resp.Err != proto.ErrOK:
				r.setProblem(fmt.Sprintf("%v: %s", resp.Err, resp.Hint))
			default:
				r.setProblem("")
			}
		}})
	})
}

// setProblem stores the current problem for status queries, and logs it if it has changed.
func (r *rangerPoller) setProblem(problem string) {
	if problem == r.Problem {
		return
	}
	r.Problem = problem
	if problem != "" {
		r.s.Log.Warn("cannot take over the policies of Ranger; the former ones stay in force", zap.String("reason", problem))
	} else {
		r.s.Log.Info("the policies of Ranger can be read again")
	}
}

// noteUnsupported logs the parts of the policies that deny because they cannot be evaluated.
func (r *rangerPoller) noteUnsupported(policies *access.Ranger) {
	var found []string
	if policies != nil {
		found = policies.Unsupported
	}
	if len(found) > 0 && !slices.Equal(found, r.Unsupported) {
		r.s.Log.Warn("Ranger policies use unsupported features, which deny access", zap.Strings("details", found))
	}
	r.Unsupported = found
}

func (r *rangerPoller) read() (*access.Ranger, error) {
	o := r.s.Options.Ranger
	if o.Source == NoRanger {
		return nil, nil
	}
	document, err := o.fetch(r.s.Running)
	if err != nil {
		return nil, err
	}
	policies, err := access.ParseRanger(document, o.Legacy)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.Source, err)
	}
	policies.Source = o.Source
	return policies, nil
}

// rangerClient keeps no connection open between polls.
var rangerClient = &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, DialContext: resolver.Process.DialContext}}

func (o *RangerOptions) fetch(ctx context.Context) ([]byte, error) {
	var from io.ReadCloser
	if !strings.Contains(o.Source, "://") {
		f, err := os.Open(o.Source)
		if err != nil {
			return nil, err
		}
		from = f
	} else {
		ctx, cancel := context.WithTimeout(ctx, rangerTimeout)
		defer cancel()
		q, err := http.NewRequestWithContext(ctx, http.MethodGet, o.Source, nil)
		if err != nil {
			return nil, err
		}
		q.Header.Set("Accept", "application/json")
		a, err := rangerClient.Do(q)
		if err != nil {
			return nil, err
		}
		from = a.Body
		if a.StatusCode != http.StatusOK {
			_ = from.Close() // the status says enough
			return nil, fmt.Errorf("%s: %s", o.Source, a.Status)
		}
	}
	b, err := io.ReadAll(io.LimitReader(from, maxPolicies+1))
	if err = errors.Join(err, from.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Source, err)
	}
	if len(b) > maxPolicies {
		return nil, fmt.Errorf("%s: more than %d bytes", o.Source, maxPolicies)
	}
	return b, nil
}
