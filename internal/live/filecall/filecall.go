// Package filecall stops a program and its descendants at their system calls on the files of one
// directory, so that each call can be logged, held or made to fail. It is a hook for package trace.
// Begin with [Hook] and [Call].
//
// Mapped memory is not seen, and the program cannot use io_uring.
package filecall

// A Handler is called for each call, which goes on once it has returned. It may block only in Hold and Run.
type Handler func(*Call)

// A Call is a system call that the kernel has not yet executed.
type Call struct {
	// Op names the operation, such as "unlink", whichever variant of the system call was used.
	Op string
	// Args has the paths, relative to the directory, and the flags that matter to a lock.
	Args []string
	// Data is the beginning of what the call writes.
	Data string
	// Hold keeps the thread stopped until end is closed. It returns false if the thread is killed first.
	Hold func(end <-chan struct{}) bool
	// Fail, in place of Run, makes the call return EIO without any effect.
	Fail func()
	// Run executes the call and waits for its result, which the program does not get yet. ok is false if the
	// thread was killed. It may be called once.
	Run func() (r Result, ok bool)
}

// A Result is the outcome of a Call.
type Result struct {
	// Errno is the name of the error, such as "EEXIST", or empty.
	Errno string
	// Data is the beginning of what the call has read. It is nil for a call that does not read.
	Data []byte
}
