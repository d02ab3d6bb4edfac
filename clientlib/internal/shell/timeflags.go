package shell

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"pegasus/netcore/units"
)

// acceptTimeUnits lets a flag that takes a duration or a number of seconds read the durations of
// configuration files too, such as 7d.
func acceptTimeUnits(f *pflag.Flag) {
	switch kind := f.Value.Type(); {
	case kind == "duration", strings.HasPrefix(kind, "int") && strings.HasSuffix(f.Name, "_seconds"):
		f.Value = timeFlag{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "" // help recognizes 0s as no default only in its own type
		}
	}
}

type timeFlag struct{ pflag.Value }

// Set tries the flag's own syntax first, so that every value that it accepts keeps its meaning.
func (t timeFlag) Set(text string) error {
	own := t.Value.Set(text)
	if own == nil {
		return nil
	}
	switch d, err := units.ParseDuration(text); {
	case err != nil && t.Type() != "duration" && errors.Is(err, units.ErrDuration):
		return own
	case err != nil:
		return err
	case t.Type() == "duration":
		return t.Value.Set(d.String())
	case d%time.Second != 0:
		return errors.New("want whole seconds")
	default:
		return t.Value.Set(strconv.FormatInt(int64(d/time.Second), 10))
	}
}
