package conf

import (
	"strings"
	"testing"
	"time"
)

func TestCommonSpellingsOfValues(t *testing.T) {
	m, err := LoadMeta(write(t, `
cluster_name = "true"
[cluster]
probation = false
deletion_delay = "7d"
[split]
auto = true
partition_size = "1.5Gi"
[console]
changes = "Off"
[security]
tls = false
`))
	if err != nil {
		t.Fatal(err)
	}
	if m.ClusterName != "true" || m.Cluster.Probation != "no" || m.Cluster.DeletionDelay.Std() != 168*time.Hour ||
		m.Split.Auto != "yes" || m.Split.PartitionSize != 1536*MiB || m.Console.Changes != "no" || m.Security.TLS != "off" {
		t.Errorf("loaded as\n%v", m)
	}
	s, err := LoadShell(write(t, "colour = true\n[[clusters]]\nname = \"a\"\nmetas = [\"a:1\"]\ntls = true\n"))
	if err != nil || s.Colour != "always" || s.Clusters[0].TLS != "yes" {
		t.Errorf("%v, loaded as\n%v", err, s)
	}
}

func TestAmbiguousValuesGetAdvice(t *testing.T) {
	for text, want := range map[string]string{
		"[security]\ntls = true":             `security.tls: true: ambiguous: write "allowed" or "required"`,
		"[split]\npartition_size = \"2GB\"":  `GB is ambiguous: write "2GiB" for powers of 1024, or "2000000000B"`,
		"[cluster]\ndeletion_delay = \"1M\"": `M is ambiguous: write "1m" for minutes`,
		"[cluster]\ndeletion_delay = 60":     `60: want a duration`,
		"[split]\nauto = yes":                "need quotes",
		"[split]\npartition_size = 2GiB":     "need quotes",
		"[logging]\nlevel = true":            `true: want a quoted string`,
	} {
		if _, err := LoadMeta(write(t, text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
