package proto

// ClockStatus says how far a server's cluster time can be trusted.
type ClockStatus int32

// The statuses, in rising order of trust.
const (
	ClockLocal       ClockStatus = iota // the server's own clock; no meta leader has given a time
	ClockProvisional                    // the meta leader's estimate without a majority
	ClockConfirmed                      // confirmed by a majority, then carried forward
)

// ClockReport is a server's view of the time. It travels in beacons, their answers and the probes
// between meta servers. All times are in microseconds.
type ClockReport struct {
	Wall   int64       `thrift:"1" json:"wall"` // the sender's own wall clock, since 1970
	Time   int64       `thrift:"2" json:"time"` // its cluster time, since 1970
	Status ClockStatus `thrift:"3" json:"status"`
	// Since is the cluster time at which the timeline began, Jump the step that began it.
	Since int64 `thrift:"4" json:"since"`
	Jump  int64 `thrift:"5" json:"jump"`
	// Mono is the sender's monotonic clock, which is above 0.
	Mono int64 `thrift:"6" json:"mono"`
	// Echo is a value that the receiver's monotonic clock had reached when the report was made. It
	// bounds the report's delay. 0 means that the delay is unknown.
	Echo int64 `thrift:"7" json:"echo"`
}
