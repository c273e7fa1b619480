package call

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A Step is one call of a client.
type Step struct {
	// Op says which call it is:
	//
	//	OpAcquire, OpInspect  acquire Lock, or look up its holder
	//	OpRelease, OpRepeat   release Grant with any inner lease, or repeat a release that failed
	//	OpExpire              let Grant expire without a release
	//	OpExtend, OpAsk       renew Grant manually, or query its validity
	//	OpReenter, OpLeave    acquire the lock of Grant again, or release that inner lease
	//	OpDowngrade           turn Grant into a shared one
	//	OpRead, OpWrite       access the resource that Grant protects
	//	OpLoad, OpStore       access the data that is stored with the lock of Grant
	//	OpClose, OpCrash      close the client and open another, or end its process
	Op    history.Op
	Lock  string
	Grant *Grant
	// Options are those of an acquire. A reentry uses Shared, and a downgrade NoRenewal.
	subjects.Options
	// GiveUpAfter, if positive, cancels an acquire without a wait limit after that time on the client's clock.
	GiveUpAfter time.Duration
	// GiveUpAtWrite ends that time early, while the first write of the lock's record is on its way.
	GiveUpAtWrite bool
	// Body, if set, makes an acquire use the lock's Do method, which runs Body and then releases the lock.
	Body func(*Grant)
	// Downtime is how long the process is down after a crash, or after a close with which its role ends.
	Downtime time.Duration
	// Began, if set, is called when an acquire or a call on Grant begins. Any goroutine may then cancel the call.
	Began func(cancel func())
}
