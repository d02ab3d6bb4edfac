//go:build !apache

package client

import (
	"github.com/XiaoMi/pegasus-go-client/pegalog"
	"github.com/XiaoMi/pegasus-go-client/pegasus"
)

// Apache reports whether the client comes from the source of Apache Pegasus; see build.sh.
const Apache = false

type (
	officialClient  = pegasus.Client
	tableConnector  = pegasus.TableConnector
	scanner         = pegasus.Scanner
	scannerOptions  = pegasus.ScannerOptions
	multiGetOptions = pegasus.MultiGetOptions
)

var setLogger = pegalog.SetLogger

func newClient(metas []string) officialClient {
	return pegasus.NewClient(pegasus.Config{MetaServers: metas})
}
