// Package problem defines the problems that a cluster can report: their stable names, severities
// and remedies, and the Registry in which a server keeps its current ones.
//
// Replica servers send their problems with each status report, and the meta leader polls the other
// meta servers. Package assess merges these with the leader's own view into the list that `health`,
// the console, the metrics and the alert rules show.
package problem

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"pegasus/netcore/proto"
)

// Kind is an entry of the catalogue. Its name is a public interface: alert rules match it.
type Kind struct {
	Name     string
	Severity proto.Severity
	Meaning  string
	Remedy   string
	// Grace is how long the condition must last before it is listed.
	Grace time.Duration
	// Expiry, if set, marks an event: it is cleared automatically this long after it was last
	// raised.
	Expiry time.Duration
	// Reporter is the role that a replica server must have in a partition for its report to count.
	Reporter Role
}

// Role is the part of a server in a partition. Each role includes those before it.
type Role uint8

// The roles.
const (
	AnyServer Role = iota
	Member
	Primary
)

var catalogue []*Kind

func define(k Kind) *Kind {
	catalogue = append(catalogue, &k)
	return &k
}

// Catalogue returns all kinds, in the order of the manual.
func Catalogue() []*Kind { return slices.Clone(catalogue) }

// Named returns the kind with the given name, or nil if this release does not know it.
func Named(name string) *Kind {
	for _, k := range catalogue {
		if k.Name == name {
			return k
		}
	}
	return nil
}

// maxText bounds the subject and the detail of a problem, in bytes.
const maxText = 1000

// New returns a problem of this kind. The subject identifies it among the problems of its kind on
// one server, such as a disk tag or a file name, and may be empty. The detail may change over time.
func (k *Kind) New(subject, detail string) proto.Problem {
	return proto.Problem{Name: k.Name, Severity: k.Severity, Subject: clip(subject), Detail: clip(detail), Remedy: k.Remedy}
}

// OfPartition returns a problem of this kind with a partition as its subject.
func (k *Kind) OfPartition(g proto.GPID, detail string) proto.Problem {
	p := k.New(g.String(), detail)
	p.AppID = g.App
	return p
}

// PartitionOf returns the partition of a problem that OfPartition has made.
func PartitionOf(p *proto.Problem) (g proto.GPID, ok bool) {
	_, index, _ := strings.Cut(p.Subject, ".")
	part, err := strconv.ParseUint(index, 10, 31)
	return proto.GPID{App: p.AppID, Part: int32(part)}, p.AppID != 0 && err == nil
}

func clip(s string) string {
	if len(s) > maxText {
		s = s[:maxText] + "..."
	}
	return strings.ToValidUTF8(s, "?")
}

// Key identifies a problem over time.
type Key struct{ Name, Server, Table, Subject string }

// KeyOf returns the key of a problem.
func KeyOf(p *proto.Problem) Key { return Key{p.Name, p.Server, p.Table, p.Subject} }

// Omitted is the subject of the entry with which Truncate counts the rest.
const Omitted = "..."

// Truncate shortens each run of problems with the same name to limit entries, and one that counts
// the rest.
func Truncate(list []proto.Problem, limit int) (out []proto.Problem) {
	for len(list) > 0 {
		n := 1
		for n < len(list) && list[n].Name == list[0].Name {
			n++
		}
		out = append(out, list[:min(n, limit)]...)
		if n > limit {
			p := &list[limit]
			out = append(out, proto.Problem{
				Name: p.Name, Severity: p.Severity, Subject: Omitted, Detail: fmt.Sprintf("%d more", n-limit), Since: p.Since, Remedy: p.Remedy,
			})
		}
		list = list[n:]
	}
	return out
}

// Security returns the problems that both kinds of servers derive from their connections and their
// audit log. The maps count connections by host; auditErr is the error of the log's last write.
func Security(withoutTLS, withoutLogin map[string]int, auditErr error) (list []proto.Problem) {
	if len(withoutTLS)+len(withoutLogin) > 0 {
		detail := fmt.Sprintf("hosts without TLS: %d; hosts without a login: %d", len(withoutTLS), len(withoutLogin))
		list = append(list, InsecureConnections.New("", detail))
	}
	if auditErr != nil {
		list = append(list, AuditFailing.New("", auditErr.Error()))
	}
	return list
}
