package databases

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoTableHasTwoNumbersAndNoNumberTwoTables(t *testing.T) {
	n := Numbering{"jobs", "db5"}
	for table, want := range map[string]int{
		"jobs": 0, "db5": 1, "db2": 2, "db255": 255,
		"db0": -1, "db1": -1, "db256": -1, "db07": -1, "db+7": -1, "db-7": -1, "db": -1, "7": -1, "db7_merging": -1,
	} {
		if got, ok := n.Number(table); ok != (want >= 0) || ok && got != want {
			t.Errorf("table %s has the number %d, %v; want %d", table, got, ok, want)
		}
	}
	for number := -1; number <= Limit; number++ {
		table, ok := n.Table(number)
		if back, _ := n.Number(table); ok != (number >= 0 && number != 5 && number < Limit) || ok && back != number {
			t.Errorf("number %d has the table %q, %v, whose number is %d", number, table, ok, back)
		}
	}
	want := []string{"jobs", "db5", "db2", "", "db4"}
	if got := n.Among([]string{"db4", "db0", "db5", "db2", "db09"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// newCatalog returns a catalog whose queries take their answers from a channel; nil is an error.
func newCatalog(t *testing.T) (*Catalog, chan []string) {
	answers := make(chan []string)
	return NewCatalog(t.Context(), Numbering{"first"}, func(ctx context.Context) ([]string, error) {
		select {
		case names := <-answers:
			if names != nil {
				return names, nil
			}
		case <-ctx.Done():
		}
		return nil, errors.New("no leader")
	}), answers
}

func TestQueryInFlightDoesNotSatisfyARefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, answers := newCatalog(t)
		c.Listing()
		synctest.Wait()
		ticket := c.Refresh()
		answers <- []string{}
		synctest.Wait()
		if l := c.Listing(); l.Ticket >= ticket || !l.Recent {
			t.Errorf("after the earlier query: %+v, ticket %d", l, ticket)
		}
		answers <- []string{"db2"}
		synctest.Wait()
		if l := c.Listing(); l.Ticket < ticket || !l.Has(2) || l.Has(1) || l.Has(3) {
			t.Errorf("after the later query: %+v, ticket %d", l, ticket)
		}
		select {
		case answers <- nil:
			t.Error("a query without a demand")
		case <-time.After(time.Minute):
		}
	})
}

func TestLastListingOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, answers := newCatalog(t)
		c.Refresh()
		answers <- []string{"db1"}
		time.Sleep(2 * MaxAge)
		if l := c.Listing(); l.Recent || l.Stalled {
			t.Errorf("before a new query: %+v", l)
		}
		answers <- nil
		time.Sleep(2 * MaxAge)
		if l := c.Listing(); !l.Stalled || !l.Has(1) {
			t.Errorf("during the outage: %+v", l)
		}
		answers <- []string{}
		synctest.Wait()
		if l := c.Listing(); l.Stalled || l.Has(1) {
			t.Errorf("after the outage: %+v", l)
		}
	})
}
