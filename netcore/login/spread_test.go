package login

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// spreadClient is a C++ client of Apache Pegasus with several connections to a server. Each has a
// negotiation, whose steps are sent on any connection of the pool; an answer is taken by the
// negotiation of the connection on which it comes. One that does not fit ends that connection.
type spreadClient struct {
	t      *testing.T
	server *Server
	rand   *rand.Rand
	pool   []*spreadConn
	open   []step // have been sent
	steps  int
	failed int
}

type spreadConn struct {
	dialog Dialog
	known  bool // to the server
	done   bool // for the client
	closed bool
	sent   proto.NegotiationStatus
	ticket int // that it has sent last
	proven bool
}

type step struct {
	on *spreadConn
	q  proto.NegotiationRequest
}

const poolSize = 4

// choose returns the connection for a message, a new one while there are few.
func (c *spreadClient) choose() *spreadConn {
	if len(c.pool) < poolSize {
		n := &spreadConn{}
		c.pool = append(c.pool, n)
		c.say(n, proto.SASLListMechanisms, "")
		return n
	}
	return c.pool[c.rand.IntN(len(c.pool))]
}

func (c *spreadClient) say(from *spreadConn, status proto.NegotiationStatus, msg string) {
	from.sent = status
	c.open = append(c.open, step{c.choose(), proto.NegotiationRequest{Status: status, Msg: []byte(msg)}})
}

func (c *spreadClient) fail(n *spreadConn) {
	n.closed = true
	c.failed++
	for i := range c.pool {
		if c.pool[i] == n {
			c.pool = append(c.pool[:i], c.pool[i+1:]...)
			return
		}
	}
}

// turn has one of the messages under way answered.
func (c *spreadClient) turn() {
	i := c.rand.IntN(len(c.open))
	s := c.open[i]
	c.open = append(c.open[:i], c.open[i+1:]...)
	n := s.on
	if n.closed {
		return
	}
	c.steps++
	r, who, err := c.server.Answer(&n.dialog, &s.q)
	n.known = n.known || who != nil
	switch {
	case err != nil:
		if Guessed(err) && !errors.Is(err, errOther) {
			c.t.Errorf("%v counts as a guess", err)
		}
		c.fail(n)
	case n.done:
	case r.Status == proto.SASLListMechanismsResp && n.sent == proto.SASLListMechanisms:
		c.say(n, proto.SASLSelectMechanisms, "TICKET")
	case r.Status == proto.SASLSelectMechanismsResp && n.sent == proto.SASLSelectMechanisms:
		n.ticket, n.proven = c.rand.IntN(1<<30), false
		c.say(n, proto.SASLInitiate, fmt.Sprint(n.ticket))
	case r.Status == proto.SASLChallenge && (n.sent == proto.SASLInitiate || n.sent == proto.SASLChallengeResp) && string(r.Msg) == fmt.Sprint(n.ticket):
		answer := fmt.Sprint(n.ticket)
		if !n.proven {
			n.proven, answer = true, ""
		}
		c.say(n, proto.SASLChallengeResp, answer)
	case r.Status == proto.SASLSucc && n.sent == proto.SASLChallengeResp:
		n.done = true
	default:
		c.fail(n)
	}
}

// tickets is a mechanism with the steps of Kerberos.
type tickets struct{}

var errOther = errors.New("not of this login")

func (tickets) Name() string    { return "TICKET" }
func (tickets) Begin() Exchange { return &ticketExchange{} }

type ticketExchange struct {
	ticket string
	asked  bool
}

func (e *ticketExchange) Step(token []byte) ([]byte, *access.Principal, error) {
	switch {
	case e.ticket == "" && len(token) > 0:
		e.ticket = string(token)
		return token, nil, nil
	case e.ticket != "" && !e.asked && len(token) == 0:
		e.asked = true
		return []byte(e.ticket), nil, nil
	case e.asked && string(token) == e.ticket:
		return nil, &access.Principal{Name: "ann"}, nil
	}
	return nil, nil, errOther
}

// Clients that spread the steps over their connections get in, because each step is answered. Only
// the connection on which the last one came is known.
func TestSpread(t *testing.T) {
	worst, sum := 0, 0
	const runs = 300
	for seed := range uint64(runs) {
		c := &spreadClient{t: t, server: NewServer(tickets{}), rand: rand.New(rand.NewPCG(seed, 1))}
		in := func() bool {
			for _, n := range c.pool {
				if n.done && n.known {
					return true
				}
			}
			return false
		}
		for !in() && c.steps < 100000 {
			if len(c.open) == 0 { // the client has a request, and wants a connection for it
				c.choose()
				if len(c.open) == 0 {
					for _, n := range c.pool {
						c.fail(n) // no answer in time
						break
					}
				}
				continue
			}
			c.turn()
		}
		worst, sum = max(worst, c.steps), sum+c.steps
	}
	t.Logf("steps until a connection is in: %d on average, %d at most", sum/runs, worst)
	if sum/runs > 1000 || worst > 10_000 { // a step takes a fraction of a millisecond
		t.Error("such clients take long to get in")
	}
}
