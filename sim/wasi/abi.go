package wasi

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"

	"github.com/lockproof/lockproof/sim"
)

// importModule is the module from which programs import the system calls of WASI preview 1
// (github.com/WebAssembly/WASI, legacy/preview1).
const importModule = "wasi_snapshot_preview1"

// errno is the result of a system call; 0 is success.
type errno uint32

const (
	errAgain       errno = 6
	errBadFile     errno = 8
	errRefused     errno = 14
	errReset       errno = 15
	errExists      errno = 20
	errInvalid     errno = 28
	errIsDir       errno = 31
	errNoFile      errno = 44
	errNoSpace     errno = 51
	errNotDir      errno = 54
	errNotEmpty    errno = 55
	errNotSocket   errno = 57
	errUnsupported errno = 58
	errNotAllowed  errno = 63
	errPipe        errno = 64
	errSeekPipe    errno = 70
)

// connErrno converts a connection error to an errno.
func connErrno(err error) errno {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, sim.ErrNotReady):
		return errAgain
	case errors.Is(err, sim.ErrConnRefused):
		return errRefused
	case errors.Is(err, sim.ErrConnClosed):
		return errPipe
	}
	return errReset
}

// systemCall is one function that programs can import. Its parameters are written with i for
// 32 bits and I for 64. All but proc_exit return an errno.
type systemCall struct {
	name   string
	params string
	call   func(p *Process, a args) errno
}

// args are the arguments of a system call. Those that are addresses point into memory.
type args []uint64

func (a args) u32(i int) uint32 { return uint32(a[i]) }

// systemCalls are the preview 1 calls that compilers are known to use. Compile rejects a program
// that imports any other.
var systemCalls = []systemCall{
	{"args_get", "ii", func(p *Process, a args) errno { return p.strings(p.args, a.u32(0), a.u32(1)) }},
	{"args_sizes_get", "ii", func(p *Process, a args) errno { return p.sizes(p.args, a.u32(0), a.u32(1)) }},
	{"environ_get", "ii", func(p *Process, a args) errno { return p.strings(p.env, a.u32(0), a.u32(1)) }},
	{"environ_sizes_get", "ii", func(p *Process, a args) errno { return p.sizes(p.env, a.u32(0), a.u32(1)) }},
	{"clock_res_get", "ii", func(p *Process, a args) errno { p.put64(a.u32(1), 1); return 0 }},
	{"clock_time_get", "iIi", (*Process).clockTimeGet},
	{"random_get", "ii", (*Process).randomGet},
	{"sched_yield", "", (*Process).schedYield},
	{"poll_oneoff", "iiii", (*Process).pollOneoff},
	{"proc_exit", "i", (*Process).procExit},
	{"fd_advise", "iIIi", (*Process).noop},
	{"fd_close", "i", onDescriptor((*Process).fdClose)},
	{"fd_datasync", "i", onDescriptor((*Process).fdSync)},
	{"fd_sync", "i", onDescriptor((*Process).fdSync)},
	{"fd_fdstat_get", "ii", onDescriptor((*Process).fdStatGet)},
	{"fd_fdstat_set_flags", "ii", onDescriptor((*Process).fdStatSetFlags)},
	{"fd_fdstat_set_rights", "iII", (*Process).noop},
	{"fd_filestat_get", "ii", onDescriptor((*Process).fileStatGet)},
	{"fd_filestat_set_size", "iI", onRegular((*Process).fileStatSetSize)},
	{"fd_filestat_set_times", "iIIi", (*Process).noop},
	{"fd_pread", "iiiIi", onRegular((*Process).fdPread)},
	{"fd_pwrite", "iiiIi", onRegular((*Process).fdPwrite)},
	{"fd_read", "iiii", onDescriptor((*Process).fdRead)},
	{"fd_write", "iiii", onDescriptor((*Process).fdWrite)},
	{"fd_seek", "iIii", onRegular((*Process).fdSeek)},
	{"fd_tell", "ii", onRegular((*Process).fdTell)},
	{"fd_readdir", "iiiIi", onDescriptor((*Process).fdReadDir)},
	{"fd_prestat_get", "ii", (*Process).prestatGet},
	{"fd_prestat_dir_name", "iii", (*Process).prestatDirName},
	{"path_create_directory", "iii", (*Process).pathCreateDirectory},
	{"path_filestat_get", "iiiii", (*Process).pathFileStatGet},
	{"path_filestat_set_times", "iiiiIIi", (*Process).noop},
	{"path_link", "iiiiiii", (*Process).pathLink},
	{"path_open", "iiiiiIIii", (*Process).pathOpen},
	{"path_readlink", "iiiiii", func(*Process, args) errno { return errInvalid }},
	{"path_remove_directory", "iii", (*Process).pathRemoveDirectory},
	{"path_rename", "iiiiii", (*Process).pathRename},
	{"path_symlink", "iiiii", func(*Process, args) errno { return errUnsupported }},
	{"path_unlink_file", "iii", (*Process).pathUnlinkFile},
	{"sock_accept", "iii", onDescriptor((*Process).sockAccept)},
	{"sock_shutdown", "ii", onDescriptor((*Process).sockShutdown)},
}

// noop implements calls that have no effect here: advice, rights and file times.
func (p *Process) noop(args) errno { return 0 }

// checkImports returns an error if m imports a function that is not simulated.
func checkImports(m wazero.CompiledModule) error {
	var missing []string
	for _, f := range m.ImportedFunctions() {
		from, name, _ := f.Import()
		if from != importModule || !slices.ContainsFunc(systemCalls, func(c systemCall) bool { return c.name == name }) {
			missing = append(missing, from+"."+name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("the program imports %s, which is not among the system calls of WASI preview 1 that are simulated",
			strings.Join(missing, ", "))
	}
	return nil
}

type processKey struct{}

// exportSystemCalls makes the system calls available to the programs of rt.
func exportSystemCalls(ctx context.Context, rt wazero.Runtime) error {
	b := rt.NewHostModuleBuilder(importModule)
	for _, c := range systemCalls {
		var params []api.ValueType
		for _, kind := range c.params {
			if kind == 'I' {
				params = append(params, api.ValueTypeI64)
			} else {
				params = append(params, api.ValueTypeI32)
			}
		}
		results := []api.ValueType{api.ValueTypeI32}
		if c.name == "proc_exit" {
			results = nil
		}
		f := func(ctx context.Context, m api.Module, stack []uint64) {
			p := ctx.Value(processKey{}).(*Process)
			p.enter(m, &c)
			e := c.call(p, stack)
			if len(results) > 0 {
				stack[0] = uint64(e)
			}
		}
		b.NewFunctionBuilder().WithGoModuleFunction(api.GoModuleFunc(f), params, results).Export(c.name)
	}
	_, err := b.Instantiate(ctx)
	return err
}

// bytes returns a slice of the program's memory. An out-of-range address kills the program, like a
// segmentation fault.
func (p *Process) bytes(at, size uint32) []byte {
	b, ok := p.memory.Read(at, size)
	if !ok {
		panic(fmt.Errorf("a system call was given the address %#x+%d, outside of the program's memory", at, size))
	}
	return b
}

func (p *Process) put32(at, v uint32) { binary.LittleEndian.PutUint32(p.bytes(at, 4), v) }

func (p *Process) put64(at uint32, v uint64) { binary.LittleEndian.PutUint64(p.bytes(at, 8), v) }

func (p *Process) text(at, size uint32) string { return string(p.bytes(at, size)) }

// vectors calls f for each of the n iovecs at address at, stopping after a short transfer.
func (p *Process) vectors(at, n uint32, f func(b []byte) (int, errno)) (total uint32, e errno) {
	for i := range n {
		v := p.bytes(at+8*i, 8)
		b := p.bytes(binary.LittleEndian.Uint32(v), binary.LittleEndian.Uint32(v[4:]))
		if len(b) == 0 && n > 1 {
			continue
		}
		done, e := f(b)
		total += uint32(done)
		if e != 0 && total == 0 {
			return 0, e
		}
		if e != 0 || done < len(b) {
			break
		}
	}
	return total, 0
}

// strings writes NUL-terminated strings and a table of their addresses.
func (p *Process) strings(list []string, addresses, at uint32) errno {
	for i, s := range list {
		p.put32(addresses+4*uint32(i), at)
		b := p.bytes(at, uint32(len(s))+1)
		copy(b, s)
		b[len(s)] = 0
		at += uint32(len(s)) + 1
	}
	return 0
}

func (p *Process) sizes(list []string, count, size uint32) errno {
	total := 0
	for _, s := range list {
		total += len(s) + 1
	}
	p.put32(count, uint32(len(list)))
	p.put32(size, uint32(total))
	return 0
}
