package login

import (
	"cmp"
	"context"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/internal/insecure"
	"pegasus/netcore/proto"
)

// Settings configure authentication on a server.
type Settings struct {
	Mode           access.Mode
	Administrators []string
	// SecretFile holds the cluster secret, with which servers authenticate each other; Watch
	// reloads it. Without a file, Secret is used. If both are empty, servers authenticate by
	// certificate only.
	SecretFile string
	Secret     string
	// More lists further mechanisms, which are preferred to passwords.
	More []Mechanism
	// Abroad is the credential for other clusters that do not share the secret; nil means no login.
	Abroad Credential
	// Clock has the time by which sessions and tokens are issued and checked.
	Clock *timesource.Source
	// Log receives messages for operators. subject is an address, a file, or empty.
	Log func(text, subject string, err error)
}

// Authenticator authenticates the clients of a server and checks their permissions. A nil value
// authenticates no client and permits everything. It is safe for concurrent use.
type Authenticator struct {
	*access.Guard
	// Attempts throttles logins; it must be consulted before a credential is verified.
	Attempts        *Attempts
	server          *Server
	cluster         *memberAuth
	known           principalCache
	passwords       *passwords
	expiries        expiries
	unauthenticated *insecure.List // unauthenticated clients
	clock           *timesource.Source
}

// NewAuthenticator returns an authenticator with these settings.
func NewAuthenticator(s Settings) (*Authenticator, error) {
	c, err := newMemberAuth(&s)
	if err != nil {
		return nil, err
	}
	d := &Authenticator{
		Guard: access.NewGuard(s.Mode, s.Administrators), Attempts: NewAttempts(), cluster: c, passwords: newPasswords(),
		clock: cmp.Or(s.Clock, new(timesource.Source)),
		unauthenticated: insecure.New(func(host string) {
			text := "a client does not log in yet; once logins are required, it will be rejected"
			if s.Mode == access.Required {
				text = "rejecting a client that does not log in"
			}
			c.log(text, host, nil)
		}),
	}
	p, err := NewPasswords(d.find)
	if err != nil {
		return nil, err
	}
	p.secondKey, p.sharedSecret = c.secondKey, func() []byte { return d.Rules().Tokens() }
	d.server = NewServer(append(s.More, p)...)
	return d, nil
}

func (d *Authenticator) find(name string) (*access.Principal, *access.Key) {
	if name == MemberName {
		return d.cluster.find(name)
	}
	if u := d.Rules().User(name); u != nil {
		return &access.Principal{Name: name, How: "password", Key: u.Key}, u.Key
	}
	return nil, nil
}

// Answer handles one step of a connection's negotiation, see Server.Answer.
func (d *Authenticator) Answer(dialog *Dialog, req *proto.NegotiationRequest) (*proto.NegotiationResponse, *access.Principal, error) {
	if d == nil || d.Mode() == access.Off {
		return &proto.NegotiationResponse{Status: proto.SASLAuthDisable}, nil, nil
	}
	r, who, err := d.server.Answer(dialog, req)
	return r, d.known.intern(who), err
}

// CarriesCredential reports whether a negotiation step carries a credential, and so needs the
// permission of Attempts.
func CarriesCredential(req *proto.NegotiationRequest) bool {
	return req.Status == proto.SASLInitiate || req.Status == proto.SASLChallengeResp
}

// AddUnauthenticated counts a connection that sends requests without having logged in.
func (d *Authenticator) AddUnauthenticated(remote string) { d.unauthenticated.Add(hostOf(remote)) }

// RemoveUnauthenticated stops counting an unauthenticated connection, because it has logged in or
// closed.
func (d *Authenticator) RemoveUnauthenticated(remote string) {
	d.unauthenticated.Remove(hostOf(remote))
}

// UnauthenticatedHosts returns the number of open unauthenticated connections per host, from
// clients and from servers that are not recognized as members.
func (d *Authenticator) UnauthenticatedHosts() map[string]int {
	all := d.unauthenticated.Open()
	for host, n := range d.cluster.unknown.Open() {
		all[host] += n
	}
	return all
}

// reminderInterval is the interval of the check for hosts with long-lived unauthenticated
// connections.
const reminderInterval = time.Minute

// Watch reloads the cluster secret and periodically logs unauthenticated hosts, until ctx ends.
func (d *Authenticator) Watch(ctx context.Context) {
	if d == nil || d.Mode() == access.Off {
		return
	}
	look, remind := time.NewTicker(secretReloadInterval), time.NewTicker(reminderInterval)
	defer look.Stop()
	defer remind.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
			if d.cluster.file != nil {
				d.cluster.reloadSecret()
			}
		case <-remind.C:
			d.unauthenticated.Remind()
			d.cluster.unknown.Remind()
		}
	}
}
