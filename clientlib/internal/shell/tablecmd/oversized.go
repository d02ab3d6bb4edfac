package tablecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"pegasus/clientlib/internal/shell/clustercmd"
)

// refuseOversized fails if a single table has executed requests that the spread layout would refuse
// for their size. A secondary may have counted some as an earlier primary. A member that gives no
// count, such as one of release 1.6.0, causes only a warning.
func (r *replacement) refuseOversized() error {
	ctx, cancel := context.WithTimeout(r.Ctx, r.Timeout)
	defer cancel()
	config, err := r.admin.Client().QueryConfig(ctx, r.table)
	if err != nil {
		return err
	}
	p, count, example, period := &config.Partitions[0], 0, "", "an unknown period"
	for i, address := range append([]string{clustercmd.PrimaryOf(p)}, clustercmd.SecondariesOf(p)...) {
		var report struct {
			Count          int
			Example, Since string
		}
		text, err := r.admin.Command(ctx, address, "replica.query-oversized", fmt.Sprint(r.info.AppID))
		_, line, _ := strings.Cut(text, " : ")
		if err != nil || json.Unmarshal([]byte(line), &report) != nil {
			fmt.Fprintf(r.Opt.Err, "warning: server %s gave no count of the requests that are too large for spread: %v\n", address, cmp.Or[any](err, text))
		} else if i == 0 {
			period = "the time since the last change of its primary, at " + report.Since
		}
		count, example = count+report.Count, cmp.Or(example, report.Example)
	}
	summary := fmt.Sprintf("requests of table %s that exceed the size limits of spread: %d; the count covers %s", r.table, count, period)
	if count > 0 {
		return fmt.Errorf("%s. For example, %s. Give the keys of such requests one hash tag. To change the layout anyway, add --force", summary, example)
	}
	fmt.Fprintln(r.Opt.Err, "note:", summary)
	return nil
}
