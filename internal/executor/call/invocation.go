package call

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/locktest/subject"
)

// An Invocation describes one call that a client makes. Thread.Do performs the call. Fields that do
// not apply to the call are left zero.
type Invocation struct {
	// Op says which call it is:
	//
	//	OpAcquire    acquire Lock
	//	OpInspect    look up the holder of Lock
	//	OpRelease    release Grant, but first its inner lease (see OpReenter) if it has one
	//	OpRepeat     repeat a release of Grant that has failed
	//	OpExpire     leave Grant to expire, without a release
	//	OpExtend     renew Grant by an explicit call
	//	OpAsk        ask whether Grant is still valid
	//	OpReenter    acquire the lock of Grant a second time, which gives an inner lease
	//	OpLeave      release that inner lease
	//	OpDowngrade  turn the exclusive Grant into a shared grant
	//	OpRead       read the resource that Grant protects
	//	OpWrite      write that resource
	//	OpLoad       read the data that is stored with the lock of Grant
	//	OpStore      set that data
	//	OpClose      close the client's locker, and open a new one
	//	OpCrash      end the client's process
	Op history.Op
	// Lock is the name of the lock, for OpAcquire and OpInspect.
	Lock string
	// Grant is the grant on which the call is made.
	Grant *Grant
	// Options are the options of an acquire. Two other calls use one option each: OpReenter uses
	// Shared, and OpDowngrade uses NoRenewal.
	subject.Options
	// GiveUpAfter, if positive, makes the caller cancel an acquire after this time on the client's
	// clock. It is ignored if Options.WaitLimit is set.
	GiveUpAfter time.Duration
	// GiveUpAtWrite makes the caller give up early, as soon as the acquire first writes the lock's
	// record. This tests whether the lock cleans up after a write that is still on its way to the
	// store. The field has no effect unless GiveUpAfter or Options.WaitLimit is set.
	GiveUpAtWrite bool
	// Body, if set, makes an acquire use the locker's Do method (subject.Doer), which acquires the
	// lock, runs Body, and releases the lock.
	Body func(*Grant)
	// Downtime is how long the client stays down before it restarts. It applies to OpCrash, and to
	// OpClose if the client exits after a close (subjects.Role.ExitAfterClose).
	Downtime time.Duration
	// Began, if set, is called when an acquire or a call on Grant begins. Its argument is a
	// function that cancels the call. Any goroutine may call that function.
	Began func(cancel func())
}
