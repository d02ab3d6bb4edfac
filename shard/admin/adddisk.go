package admin

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/datadir"
)

// A data directory that is added while the node runs takes new replicas at once. It is not written into the configuration: who adds
// it does that as well, or the next start does without it.

// diskTag is what a tag may be.
var diskTag = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// parseDisks reads "tag:dir,tag:dir". The error names the item that is none.
func parseDisks(s string) (dirs []datadir.Spec, err error) {
	for item := range strings.SplitSeq(s, ",") {
		item = strings.TrimSpace(item)
		tag, dir, ok := strings.Cut(item, ":")
		if !ok || !diskTag.MatchString(tag) || !filepath.IsAbs(dir) {
			return nil, fmt.Errorf("invalid data_dir item(%s) in config", item)
		}
		dirs = append(dirs, datadir.Spec{Tag: tag, Path: filepath.Clean(dir)})
	}
	return dirs, nil
}

func (s *Server) addNewDisk(home Loop, c *session.Call, args []byte) error {
	var req proto.AddNewDiskRequest
	if err := proto.UnmarshalArgs(args, &req); err != nil {
		return err
	}
	call, record := *c, home.Auditor(&c.Dest)
	return s.Background.Submit(func() {
		answer := &proto.AddNewDiskResponse{}
		dirs, err := parseDisks(req.DiskStr)
		if err != nil {
			answer.Err, err = proto.ErrInvalidParameters, fmt.Errorf("invalid str(%s), err_msg: %w", req.DiskStr, err)
		}
		for _, d := range dirs {
			if answer.Err, err = s.AddDisk(d); err != nil {
				break
			}
		}
		if err != nil {
			hint := err.Error()
			answer.ErrHint = &hint
		}
		record.rpc(&call, req.DiskStr, "", answer.Err)
		home.Post(func() { home.Replies().Answer(&call, answer) })
	})
}
