package proto

// ClusterVersion selects the formats and messages that the servers of a cluster use. It rises when
// an operator finalizes an upgrade. Releases before 1.4.0 send 0.
type ClusterVersion int32

// VersionStatus is the answer to the remote command meta.cluster_version.
type VersionStatus struct {
	Version ClusterVersion `json:"version"`
	// Release is the oldest release that supports Version.
	Release string `json:"release"`
	// Supported is the newest version that the meta leader supports.
	Supported ClusterVersion `json:"supported"`
}
