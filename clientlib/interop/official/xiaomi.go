//go:build !apache

package official

import (
	"github.com/XiaoMi/pegasus-go-client/admin"
	"github.com/XiaoMi/pegasus-go-client/pegalog"
	"github.com/XiaoMi/pegasus-go-client/pegasus"
	"github.com/XiaoMi/pegasus-go-client/session"
)

type (
	CheckAndSetOptions = pegasus.CheckAndSetOptions
	CheckType          = pegasus.CheckType
	CompositeKey       = pegasus.CompositeKey
	Config             = pegasus.Config
	Filter             = pegasus.Filter
	KeyValue           = pegasus.KeyValue
	MultiGetOptions    = pegasus.MultiGetOptions
	PError             = pegasus.PError
	Scanner            = pegasus.Scanner
	ScannerOptions     = pegasus.ScannerOptions
	TableConnector     = pegasus.TableConnector

	AdminClient = admin.Client
	AdminConfig = admin.Config
	NodeType    = session.NodeType
)

const (
	CheckTypeBytesEqual           = pegasus.CheckTypeBytesEqual
	CheckTypeBytesGreater         = pegasus.CheckTypeBytesGreater
	CheckTypeBytesGreaterOrEqual  = pegasus.CheckTypeBytesGreaterOrEqual
	CheckTypeBytesLess            = pegasus.CheckTypeBytesLess
	CheckTypeBytesLessOrEqual     = pegasus.CheckTypeBytesLessOrEqual
	CheckTypeIntEqual             = pegasus.CheckTypeIntEqual
	CheckTypeIntGreaterOrEqual    = pegasus.CheckTypeIntGreaterOrEqual
	CheckTypeIntLess              = pegasus.CheckTypeIntLess
	CheckTypeIntLessOrEqual       = pegasus.CheckTypeIntLessOrEqual
	CheckTypeMatchAnywhere        = pegasus.CheckTypeMatchAnywhere
	CheckTypeMatchPostfix         = pegasus.CheckTypeMatchPostfix
	CheckTypeMatchPrefix          = pegasus.CheckTypeMatchPrefix
	CheckTypeNoCheck              = pegasus.CheckTypeNoCheck
	CheckTypeValueExist           = pegasus.CheckTypeValueExist
	CheckTypeValueNotEmpty        = pegasus.CheckTypeValueNotEmpty
	CheckTypeValueNotExist        = pegasus.CheckTypeValueNotExist
	CheckTypeValueNotExistOrEmpty = pegasus.CheckTypeValueNotExistOrEmpty
	FilterTypeMatchAnywhere       = pegasus.FilterTypeMatchAnywhere
	FilterTypeMatchPostfix        = pegasus.FilterTypeMatchPostfix
	FilterTypeMatchPrefix         = pegasus.FilterTypeMatchPrefix

	// ScansAskMeta reports whether the client refreshes a table's routing after a failed scan.
	ScansAskMeta = false

	NodeTypeMeta    = session.NodeTypeMeta
	NodeTypeReplica = session.NodeTypeReplica
)

var (
	NewClient      = pegasus.NewClient
	NewScanOptions = pegasus.NewScanOptions

	NewAdminClient     = admin.NewClient
	NewRemoteCmdClient = admin.NewRemoteCmdClient
	SetLogger          = pegalog.SetLogger
)

// SplitErrors matches the errors that conf/docs/operate/split.md allows for this client during
// a split.
const SplitErrors = "ERR_BUSY"
