package session

import "pegasus/netcore/loop"

// Linger passes the replies for a closed session to its front, until EndLinger.
func (r *Replies) Linger(ref loop.Ref, front Front) {
	if r.lingering == nil {
		r.lingering = map[loop.Ref]Front{}
	}
	r.lingering[ref] = front
}

// EndLinger stops passing the replies for a closed session.
func (r *Replies) EndLinger(ref loop.Ref) { delete(r.lingering, ref) }

func (r *Replies) replyToClosed(ref loop.Ref, frame []byte) {
	if front := r.lingering[ref]; front != nil && len(frame) > 0 {
		front.Reply(frame)
	}
}
