package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

const identityFile = "node.json"

// stampedFormat is the format of a node.json with a cluster version. Releases that would ignore the
// version refuse the format.
const stampedFormat = 2

// identity is the content of node.json, which is in every directory of a server. It names the
// server and lists its other directories. So a server keeps its identity when it loses a directory,
// and detects the loss. Releases without the list ignore it and read the other fields.
type identity struct {
	Format int    `json:"format"`
	Node   string `json:"node_id"`          // the server, whatever its address
	Server string `json:"server,omitempty"` // its address when this was written, for operators
	// Cluster is the UUID of the server's cluster; zero until the metas have named one.
	Cluster proto.ClusterUUID `json:"cluster_uuid,omitzero"`
	// Version is zero up to clusterversion.Baseline.
	Version clusterversion.Stamp `json:"cluster_version,omitzero"`
	// Directory is the id of the directory itself, wherever it is mounted.
	Directory string `json:"directory_id,omitempty"`
	// Revision counts the changes of Directories: a directory that was away has an old list.
	Revision    int              `json:"revision,omitempty"`
	Directories []knownDirectory `json:"directories,omitempty"`
	// Key names the key that data of the server is encrypted with.
	Key string `json:"key_id,omitempty"`

	node proto.NodeID
}

// knownDirectory is a directory that a server has used.
type knownDirectory struct {
	ID   string `json:"id"`
	Path string `json:"path"`           // at the last start that found it
	Data bool   `json:"data,omitempty"` // has replicas
	Logs bool   `json:"logs,omitempty"` // has logs that are still needed
}

// errIdentity means that node.json exists but is invalid.
var errIdentity = errors.New("cannot determine the owner of the directory")

// readIdentity reads node.json. The error is fs.ErrNotExist when there is none.
func readIdentity(dir string) (who identity, err error) {
	name := filepath.Join(dir, identityFile)
	b, err := os.ReadFile(name)
	if err != nil {
		return who, err
	}
	if err = json.Unmarshal(b, &who); err == nil {
		who.node, err = proto.ParseNodeID(who.Node)
	}
	if tooOld := who.Version.Check(dir); tooOld != nil {
		return who, tooOld
	}
	if err == nil && (who.Format < 1 || who.Format > stampedFormat) {
		err = fmt.Errorf("format %d, this version reads up to %d", who.Format, stampedFormat)
	}
	if err != nil {
		return who, fmt.Errorf("%w: %s: %w", errIdentity, name, err)
	}
	return who, nil
}

func (who *identity) write(dir string) error {
	who.Format, who.Node = formatVersion, who.node.String()
	if who.Version.Version > 0 {
		who.Format = stampedFormat
	}
	b, err := json.MarshalIndent(who, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFile(disk.OS(), filepath.Join(dir, identityFile), append(b, '\n'))
}

// owner returns a readable name of the server.
func (who *identity) owner() string {
	if who.Server == "" {
		return "node " + who.node.String()
	}
	return fmt.Sprintf("node %v (%s)", who.node, who.Server)
}

// WriteIdentity assigns a directory to the server with that ID.
func WriteIdentity(dir string, id proto.NodeID) error {
	who := identity{node: id}
	return who.write(dir)
}

// ReadIdentity returns the ID of the server that owns a directory.
func ReadIdentity(dir string) (proto.NodeID, error) {
	who, err := readIdentity(dir)
	return who.node, err
}

// exists reports whether a path is known to exist.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
