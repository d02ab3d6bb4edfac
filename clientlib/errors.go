package clientlib

import (
	"context"
	"errors"
	"fmt"

	"pegasus/netcore/proto"
)

// The classes. Every error that an operation returns is of exactly one of them, by errors.Is.
var (
	// ErrRefused: certainly not executed, and it would be refused again: a bad argument, a table that does not exist, an
	// operation that the table does not allow.
	ErrRefused = errors.New("refused")
	// ErrRetriable: certainly not executed (or only read), for a reason that may pass. Trying again does no harm.
	ErrRetriable = errors.New("not executed")
	// ErrUnknownOutcome: a write whose answer was lost and could not be recovered. It may or may
	// not have been, or yet become, effective.
	ErrUnknownOutcome = errors.New("outcome of the write is unknown")
)

// The causes, wrapped beside the class. Others are a *ServerError, and the error of the context.
var (
	// ErrTimeout: the deadline passed. errors.Is finds context.DeadlineExceeded in it too.
	ErrTimeout error = timeout{}
	// ErrPipelineFull: Table.Do found as many reads, or writes, in flight as Options.Pipeline
	// allows, or as an overloaded server can answer in time.
	ErrPipelineFull = errors.New("too many requests in flight")
	// ErrClosed: the client was closed.
	ErrClosed = errors.New("client is closed")
	// ErrSessionReset: the connection was lost with the request in flight.
	ErrSessionReset = errors.New("connection lost")
	// ErrKey: a key that cannot be encoded, or that the operation does not allow: a hash key of 65535 bytes or more, or an
	// empty one.
	ErrKey error = badKey{}
	// ErrArgument: an argument that no server would take, such as lists of different lengths.
	ErrArgument = errors.New("bad argument")
	// ErrNoTable: meta knows no table of this name, or has it dropped.
	ErrNoTable = errors.New("no such table")
	// ErrReply: the server's answer cannot be read.
	ErrReply = errors.New("malformed answer")
	// ErrNoMeta: all meta servers refuse connections, or have names that nobody knows.
	ErrNoMeta = errors.New("no meta server can be reached")
	// ErrNoLeader: no meta server answers as leader. The error says which are alive, if one tells.
	ErrNoLeader = errors.New("the meta servers have no leader")
	// ErrLeaderUnreachable: a meta server names a leader that this client cannot reach, as happens
	// through a tunnel or just after the leader has failed. errors.Is finds ErrNoLeader beside it.
	ErrLeaderUnreachable = errors.New("the meta leader cannot be reached")

	// ErrTableReplaced: another table has the name now, and what was begun with the one before cannot
	// go on there. It is an ErrPartitionsChanged too.
	ErrTableReplaced error = replaced{}

	errNoPrimary  = errors.New("partition has no primary")
	errNoRoute    = errors.New("cannot reach the server of the partition")
	errNotDialled = errors.New("not connected to the server yet")
	errNoAnswer   = errors.New("no answer yet")
	errTooMany    = errors.New("too many operations waiting for a retry")
	errSilent     = errors.New("server is not responding")
)

type timeout struct{}

func (timeout) Error() string   { return "deadline exceeded" }
func (timeout) Timeout() bool   { return true }
func (timeout) Temporary() bool { return true }

// Is makes it equal to the context's error.
func (timeout) Is(target error) bool { return target == context.DeadlineExceeded }

// badKey is of a class by itself, for RawKey and SplitKey return it as it is.
type badKey struct{}

func (badKey) Error() string        { return "hash key is empty or too long" }
func (badKey) Is(target error) bool { return target == ErrRefused }

// wrongKey is ErrKey with the length of the hash key.
type wrongKey struct{ length int }

func (k wrongKey) Error() string {
	if k.length == 0 {
		return "hash key is empty"
	}
	return fmt.Sprintf("hash key has %d bytes, the limit is %d", k.length, maxHashKey)
}

func (wrongKey) Unwrap() error { return ErrKey }

// argument is ErrArgument with what is wrong.
func argument(format string, args ...any) error {
	return joined{ErrArgument, fmt.Errorf(format, args...)}
}

type replaced struct{}

func (replaced) Error() string        { return "another table has the name now" }
func (replaced) Is(target error) bool { return target == ErrPartitionsChanged }

// OpError is what operations return: what was tried, where, and in which class it failed for which cause.
type OpError struct {
	Op        string // as in TableConnector of the official client: "GET", "SET", ...
	Table     string
	Partition int    // -1 when it came to none
	Node      string // address of the server, "" when it came to none
	Class     error  // ErrRefused, ErrRetriable or ErrUnknownOutcome
	Cause     error
}

// Error names operation, table, class and cause. Partition and Node are left out, so that equal errors have equal texts.
func (e *OpError) Error() string {
	if e.Table == "" { // a request of the client itself
		return fmt.Sprintf("pegasus: %s: %v: %v", e.Op, e.Class, e.Cause)
	}
	return fmt.Sprintf("pegasus: %s on table %s: %v: %v", e.Op, e.Table, e.Class, e.Cause)
}

// Unwrap gives class and cause.
func (e *OpError) Unwrap() []error { return []error{e.Class, e.Cause} }

// ServerError is an error that a server answered. errors.Is finds the proto.ErrCode of an RPC error in it.
type ServerError struct {
	Code   proto.ErrCode       // of the RPC; ErrOK when the storage answered
	Status proto.StorageStatus // of the storage, when Code is ErrOK
	Hint   string              // what a meta server had to say, or the client has found out; often empty

	class error // of an error that is returned as it is; nil inside of an OpError
}

// Answered is the error that a server put into its response to a request, with its class.
func Answered(code proto.Code, request any, err proto.ErrCode, hint string) error {
	return &ServerError{Code: err, Hint: hint, class: classOf(err, onlyReads(code, request))}
}

// classOf is the class of what a server answers to an administrative request.
func classOf(err proto.ErrCode, reads bool) error {
	switch err {
	case proto.ErrTimeout: // the server has lost sight of it
		if !reads {
			return ErrUnknownOutcome
		}
		return ErrRetriable
	case proto.ErrBusy, proto.ErrBusyCreating, proto.ErrBusyDropping, proto.ErrTryAgain, proto.ErrServiceNotActive, proto.ErrUnderRecovery,
		proto.ErrForwardToOthers, proto.ErrNotEnoughMember, proto.ErrStateFreezed, proto.ErrSplitting, proto.ErrDiskInsufficient:
		return ErrRetriable
	}
	return ErrRefused
}

// classified is an error whose text needs no class.
type classified struct{ class, err error }

func (c classified) Error() string   { return c.err.Error() }
func (c classified) Unwrap() []error { return []error{c.class, c.err} }

// causeOf is an error without its class, to be the cause of one that has its own.
func causeOf(err error) error {
	switch e := err.(type) {
	case *OpError:
		return e.Cause
	case classified:
		return e.err
	case *ServerError:
		plain := *e
		plain.class = nil
		return &plain
	}
	return err
}

// Error names the code or status, and the hint.
func (e *ServerError) Error() string {
	what := e.Code.String()
	if e.Code == proto.ErrOK {
		what = fmt.Sprintf("storage status %s (%d)", storageNames[e.Status], e.Status)
	}
	if e.Hint != "" {
		return "server answered " + what + ": " + e.Hint
	}
	return "server answered " + what
}

var storageNames = map[proto.StorageStatus]string{
	proto.StorageNotFound: "NotFound", proto.StorageCorruption: "Corruption", proto.StorageNotSupported: "NotSupported",
	proto.StorageInvalidArgument: "InvalidArgument", proto.StorageIOError: "IOError", proto.StorageIncomplete: "Incomplete",
	proto.StorageTryAgain: "TryAgain",
}

// Is finds the class of an error that is no OpError.
func (e *ServerError) Is(target error) bool { return e.class != nil && target == e.class }

// Unwrap gives the RPC error, so that errors.Is(err, proto.ErrBusy) works.
func (e *ServerError) Unwrap() error {
	if e.Code == proto.ErrOK {
		return nil
	}
	return e.Code
}

// opNames are those of the official client, and of the functions of this one.
var opNames = map[proto.Code]string{
	proto.CodeGet: "GET", proto.CodePut: "SET", proto.CodeRemove: "DEL", proto.CodeTTL: "TTL",
	proto.CodeMultiGet: "MULTI_GET", proto.CodeMultiPut: "MULTI_SET", proto.CodeMultiRemove: "MULTI_DEL",
	proto.CodeSortkeyCount: "SORTKEY_COUNT", proto.CodeIncr: "INCR", proto.CodeCheckAndSet: "CHECK_AND_SET",
	proto.CodeCheckAndMutate: "CHECK_AND_MUTATE", proto.CodeGetScanner: "GET_SCANNER", proto.CodeScan: "SCAN",
	proto.CodeBulkLoad: "BULK_LOAD", proto.CodeBatchGet: "BATCH_GET", proto.CodeClearScanner: "CLEAR_SCANNER", proto.CodeChanges: "CHANGES",
	proto.CodeTransaction: "TRANSACTION", proto.CodeTransactionRead: "TRANSACTION_READ",
	proto.CodeCMCreateApp: "CREATE_TABLE", proto.CodeCMDropApp: "DROP_TABLE", proto.CodeCMListApps: "LIST_TABLES",
	proto.CodeCMListNodes: "LIST_NODES", proto.CodeCMUpdateAppEnv: "UPDATE_APP_ENVS", proto.CodeCMQueryPartitionConfigByIndex: "QUERY_CONFIG",
}

func opName(c proto.Code) string {
	if n, ok := opNames[c]; ok {
		return n
	}
	return c.String()
}

// refused is the error of an operation that never left the client because of its arguments.
func (t *Table) refused(c proto.Code, cause error) error {
	return &OpError{Op: opName(c), Table: t.name, Partition: -1, Class: ErrRefused, Cause: cause}
}

// statusError is the error of a storage status other than OK. An attempt that the storage failed at may have left a write
// behind.
func statusError(c *Call, s proto.StorageStatus) error {
	class := ErrRetriable
	switch {
	case s == proto.StorageInvalidArgument || s == proto.StorageNotSupported:
		class = ErrRefused
	case c.Code.IsWrite():
		class = ErrUnknownOutcome
	}
	cause := &ServerError{Status: s}
	if s == proto.StorageNotSupported && c.Code.IsWrite() {
		cause.Hint = "the write conflicts with a Redis key of another type; delete that key first"
	}
	return c.failure(class, cause)
}
