//go:build apache

package client

import (
	"github.com/apache/incubator-pegasus/go-client/config"
	"github.com/apache/incubator-pegasus/go-client/pegalog"
	"github.com/apache/incubator-pegasus/go-client/pegasus"
)

// Apache reports whether the client comes from the source of Apache Pegasus; see build.sh.
const Apache = true

type (
	officialClient  = pegasus.Client
	tableConnector  = pegasus.TableConnector
	scanner         = pegasus.Scanner
	scannerOptions  = pegasus.ScannerOptions
	multiGetOptions = pegasus.MultiGetOptions
)

var setLogger = pegalog.SetLogger

func newClient(metas []string) officialClient {
	return pegasus.NewClient(config.Config{MetaServers: metas})
}
