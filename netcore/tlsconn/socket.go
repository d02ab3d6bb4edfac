package tlsconn

import "net"

// NetConn continues the chain of tls.Conn.NetConn down to the socket.
func (w *transport) NetConn() net.Conn { return w.Conn }
