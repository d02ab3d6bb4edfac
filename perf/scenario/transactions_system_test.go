//go:build system

package scenario

import (
	"bytes"
	"testing"

	"pegasus/conf/onebox"
	"pegasus/netcore/testenv"
)

// The scenario fails if the sum of the balances changes, so this also tests the driver of etcd.
func TestTransactionsScenario(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "etcd")
	var stdout, stderr bytes.Buffer
	if err := run(t.Context(), []string{
		"--scenario", "transactions", "--rounds", "1", "--records", "250", "--conns", "4",
		"--duration", "200ms", "--warmup", "0", "--bin", onebox.Daemons(t),
	}, &stdout, &stderr); err != nil {
		t.Fatalf("%v\n%s", err, &stderr)
	}
	out := stdout.String()
	t.Log("\n" + out)
	wantRows(t, out, `(transfers|ten accounts), .* etcd( +[0-9.]+){10}`, 3)
	wantRows(t, out, `.*  (met|MISSED|inconclusive)`, 11)
	wantRows(t, out, `the sum of the balances is unchanged.*`, 1)
}
