package backupcmd

import (
	"strings"
	"testing"

	"pegasus/clientlib"
	"pegasus/netcore/proto"
)

func TestExplainBusyPolicy(t *testing.T) {
	for _, c := range []struct {
		code       proto.ErrCode
		hint, want string
	}{
		{proto.ErrBusy, "", "pass --force"},
		{proto.ErrBusy, "too many requests", "too many requests"},
		{proto.ErrInvalidParameters, "", "ERR_INVALID_PARAMETERS"},
	} {
		err := &clientlib.ServerError{Code: c.code, Hint: c.hint}
		explainBusyPolicy(err)
		if !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%q, want the ending %q", err, c.want)
		}
	}
}
