package support

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/BurntSushi/toml"

	"pegasus/clientlib/admin"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/health/redact"
)

// sensitive matches the names of fields and settings that may hold keys of records or credentials.
var sensitive = regexp.MustCompile(`(?i)key|secret|password|token|pattern`)

// redactedJSON encodes a value without the text of sensitive fields and with messages redacted.
func redactedJSON(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	var tree any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&tree); err != nil {
		return nil, err
	}
	return json.MarshalIndent(redactTree(tree, false), "", "  ")
}

func redactTree(v any, hide bool) any {
	switch v := v.(type) {
	case map[string]any:
		for name, child := range v {
			v[name] = redactTree(child, hide || sensitive.MatchString(name))
		}
	case []any:
		for i, child := range v {
			v[i] = redactTree(child, hide)
		}
	case string:
		switch {
		case hide && v != "":
			return redact.Mask
		case strings.ContainsAny(v, ` "'`):
			return redact.Text(v)
		}
		return redact.URLs(v) // a name, an address or an ID
	}
	return v
}

// redactedConfig removes credentials from a configuration in TOML. Secrets are configured as paths
// of files, which are kept.
func redactedConfig(text string) ([]byte, error) {
	var config map[string]any
	if _, err := toml.Decode(text, &config); err != nil {
		return nil, err
	}
	return toml.Marshal(redactSetting("", config))
}

func redactSetting(name string, v any) any {
	switch v := v.(type) {
	case map[string]any:
		for name, child := range v {
			v[name] = redactSetting(name, child)
		}
	case []map[string]any:
		for _, child := range v {
			redactSetting(name, child)
		}
	case []any:
		for i, child := range v {
			v[i] = redactSetting(name, child)
		}
	case string:
		if v != "" && sensitive.MatchString(name) && !strings.HasPrefix(v, "/") {
			return redact.Mask
		}
		return redact.URLs(v)
	}
	return v
}

// withoutKeys removes the details of the problems whose purpose is to name keys.
func withoutKeys(h *admin.Health, err error) (*admin.Health, error) {
	if err != nil {
		return nil, err
	}
	for i := range h.Problems {
		if p := &h.Problems[i]; p.Name == problem.DataLost.Name || p.Name == problem.ReplicaMismatch.Name {
			p.Detail = redact.Mask
		}
	}
	return h, nil
}
