package core

import (
	"fmt"

	"pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/core/control"
	"pegasus/netcore/proto"
)

func init() {
	writes(proto.CodeCMStartBulkLoad, func(r *proto.StartBulkLoadRequest) subjects { return named(r.AppName) },
		decidedBy((*Core).BulkLoads, (*bulkload.Controller).StartLoad), func(a *proto.StartBulkLoadResponse, o outcome) { a.Err, a.HintMsg = o.Err, o.Hint })
	proposes(proto.CodeCMControlBulkLoad, func(r *proto.ControlBulkLoadRequest) subjects { return named(r.AppName) },
		judgedBy((*Core).BulkLoads, (*bulkload.Controller).ControlLoad), func(a *proto.ControlBulkLoadResponse, o outcome) { a.Err, a.HintMsg = o.Err, control.HintOf(o.Result) })
	readsMany(proto.CodeCMQueryBulkLoadStatus, func(r *proto.QueryBulkLoadRequest) subjects { return named(r.AppName) },
		sweptBy((*Core).BulkLoads, (*bulkload.Controller).QueryLoad), func(a *proto.QueryBulkLoadResponse, o outcome) { a.Err, a.HintMsg = o.Err, control.HintOf(o.Result) })
	proposes(proto.CodeCMClearBulkLoad, func(r *proto.ClearBulkLoadStateRequest) subjects { return named(r.AppName) },
		judgedBy((*Core).BulkLoads, (*bulkload.Controller).ClearLoad), func(a *proto.ClearBulkLoadStateResponse, o outcome) {
			a.Err, a.HintMsg = o.Err, o.Hint
			if o.Err == proto.ErrOK {
				a.HintMsg = fmt.Sprintf("clear app(%s) bulk load result succeed, remove bulk load dir succeed", o.args.(*proto.ClearBulkLoadStateRequest).AppName)
			}
		})
}
