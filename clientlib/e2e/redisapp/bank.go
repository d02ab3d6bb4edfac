package redisapp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

// Each transfer also pays a fee of 1 into its teller's counter. So the sum of all keys shows that
// transfers are atomic, and the counters that each is executed once.
const (
	tellers        = 2
	accounts       = 16
	openingBalance = 1_000_000
)

// bankKeys returns the keys of the accounts and, after those, of the counters.
func bankKeys() (keys []string) {
	for i := range accounts + tellers {
		keys = append(keys, fmt.Sprint("app:account:", i))
	}
	return keys
}

const transferScript = `
if tonumber(redis.call('GET', KEYS[1])) <= tonumber(ARGV[1]) then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1] + 1)
redis.call('INCRBY', KEYS[2], ARGV[1])
redis.call('INCR', KEYS[3])
return 1`

// transfer moves a random amount if the payer has it. Even tellers use WATCH, odd ones a script.
func (a *App) transfer(ctx context.Context, c Client, r *rand.Rand, teller int) error {
	all, pair, amount := bankKeys(), r.Perm(accounts), r.IntN(openingBalance/2)
	keys := []string{all[pair[0]], all[pair[1]], all[accounts+teller]}
	transfer := transferByWatch
	if teller%2 == 1 {
		transfer = transferByScript
	}
	w := write{began: a.tick(), acknowledged: never}
	paid, err := transfer(ctx, c, keys, amount)
	if err == nil {
		w.acknowledged = a.tick()
	}
	if paid || err != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.transfers[teller] = append(a.transfers[teller], w)
	}
	return err
}

// transferByWatch writes absolute values, so that a conflict that WATCH misses spoils the sum.
func transferByWatch(ctx context.Context, c Client, keys []string, amount int) (paid bool, _ error) {
	committed, err := c.Update(ctx, keys, func(values []string) (commands []Command) {
		if paid = number(values[0]) > amount; !paid {
			return []Command{{"EXISTS", keys[0], keys[1]}}
		}
		for i, change := range []int{-amount - 1, amount, 1} {
			commands = append(commands, Command{"SET", keys[i], strconv.Itoa(number(values[i]) + change)})
		}
		return commands
	})
	return paid && committed, err
}

func transferByScript(ctx context.Context, c Client, keys []string, amount int) (paid bool, _ error) {
	replies, err := c.Do(ctx, eval(transferScript, keys, strconv.Itoa(amount)))
	return err == nil && replies[0][0] == "1", err
}

func eval(script string, keys []string, args ...string) Command {
	return slices.Concat(Command{"EVAL", script, strconv.Itoa(len(keys))}, keys, args)
}

// number returns 0 for a missing value. A damaged one spoils the sum.
func number(value string) int {
	n, _ := strconv.Atoi(value)
	return n
}

func audit(ctx context.Context, c Client, _ *rand.Rand) error {
	replies, err := c.Do(ctx, append(Command{"MGET"}, bankKeys()...))
	if err != nil {
		return err
	}
	return checkSum(replies[0])
}

func checkSum(balances []string) error {
	excess, overdrawn := -accounts*openingBalance, false
	for _, b := range balances {
		excess, overdrawn = excess+number(b), overdrawn || number(b) < 0
	}
	if excess != 0 || overdrawn {
		return fmt.Errorf("an audit finds an excess of %d in %q", excess, balances)
	}
	return nil
}

func (a *App) checkCounters(counters []string, s Span) error {
	for teller, writes := range a.transfers {
		least, most := count(writes, s.requires), count(writes, s.allows)
		if n := number(counters[teller]); n < least || n > most {
			return fmt.Errorf("teller %d has made %d transfers, want %d to %d", teller, n, least, most)
		}
	}
	return nil
}
