package testcluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/netcore/textfile"
)

// AwaitSecondaryReads waits until a secondary answers a read of a table. Clients must be reading.
func (c *Cluster) AwaitSecondaryReads(table string) {
	c.t.Helper()
	before := map[string]float64{}
	c.inspect("a secondary to answer a read of "+table, func(ctx context.Context, client *clientlib.Client) error {
		var failed error // a server may be down
		for _, address := range c.Replicas() {
			n, err := c.secondaryReads(ctx, client, address, table)
			earlier, known := before[address]
			switch {
			case err != nil:
				failed = err
			case known && n > earlier:
				return nil
			default:
				before[address] = n
			}
		}
		return fmt.Errorf("the counts stay at %v; error: %v", before, failed)
	})
}

// secondaryReads returns the number of reads that the secondaries on one server have answered.
func (c *Cluster) secondaryReads(ctx context.Context, client *clientlib.Client, address, table string) (float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	if c.Secured() {
		password, err := textfile.Secret(c.Access().PasswordFile)
		if err != nil {
			return 0, err
		}
		request.SetBasicAuth(c.Access().User, password)
	}
	web := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return client.Connect(ctx, address) },
	}}
	response, err := web.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("the metrics of %s: %s, %v", address, response.Status, err)
	}
	_, rest, found := strings.Cut(string(page), `pegasus_secondary_reads_total{outcome="answered",table="`+table+`"} `)
	if !found {
		return 0, nil
	}
	count, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(count, 64)
}
