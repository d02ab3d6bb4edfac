package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"pegasus/conf"
	"pegasus/shard/internal/storage/datadir"
)

// giveUpDisk declares a missing directory of this server permanently lost.
func giveUpDisk(config, dir string, out io.Writer) error {
	c, err := conf.LoadReplica(config)
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	var specs []datadir.Spec
	for _, d := range c.Dirs() {
		specs = append(specs, datadir.Spec{Tag: d.Tag, Path: d.Path})
	}
	logs := c.Log.Dir
	if logs == "" {
		logs = specs[0].Path
	}
	dirs := datadir.NewSet(specs)
	doubted, err := dirs.GiveUp(dir, logs)
	if err = errors.Join(err, dirs.Unlock()); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s is given up. The next start continues without its contents.\n", dir)
	if doubted > 0 {
		fmt.Fprintf(out, "The logs were there, so the %d replicas of this server may lack acknowledged writes: they are copied again from other servers.\n", doubted)
	}
	return nil
}
