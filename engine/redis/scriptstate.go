package redis

import "time"

// scriptState is the state of scripts during one evaluation.
type scriptState struct {
	scriptTime     time.Duration // used by the request's finished scripts
	scriptDeadline time.Time     // of the running script; zero outside scripts
	answers        []byte        // see Question
}

func (s *scriptState) reset() { *s = scriptState{} }
