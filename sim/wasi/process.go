package wasi

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/sys"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// Options configure a Process.
type Options struct {
	Args []string // after the program's name
	Env  []string // NAME=value
	// Hosts are the nodes that it can connect to, by name or address.
	Hosts map[string]*sim.Node
	// Disk is its file system. If nil, the process gets an empty one of its own.
	Disk *Disk
	// Classify classifies a server's requests for faults; see sim.Node.Listen.
	Classify func(request []byte) fault.Ops
	// OnOutput is called with each line of standard output, without the newline. It must not block.
	OnOutput func(line []byte)
	// OnExit is called when the process exits, but not when its node crashes.
	OnExit func()
}

// Process is a running program. Its methods may be called from tasks and observers of its world.
type Process struct {
	module  *Module
	node    *sim.Node
	options Options
	args    []string
	env     []string
	random  string               // name of its stream
	hosts   map[string]*sim.Node // by name and by address

	memory api.Memory
	fuel   api.MutableGlobal
	files  []*descriptor
	stdin  pipe
	line   []byte // of standard output, not yet complete
	stderr []byte // tail of standard error

	wake    sim.Signal
	clock   clock
	budget  budget
	killed  bool
	exited  bool
	failure error
}

// Start runs the program as a task of n, until it ends or the node's process crashes. To run it
// again after a crash, call Start in sim.Node.OnStart.
func Start(n *sim.Node, m *Module, o Options) *Process {
	p := &Process{module: m, node: n, options: o, random: fmt.Sprint("program/", n.Index())}
	p.args = append([]string{m.name}, o.Args...)
	p.env = o.Env
	if o.Disk == nil {
		p.options.Disk = NewDisk(n.Wall)
	}
	p.setUpHosts()
	input := uint16(0)
	if m.nonblock {
		input = flagNonblock
	}
	p.open(&p.stdin, input)
	p.open(sink{p.writeStdout}, 0)
	p.open(sink{p.writeStderr}, 0)
	p.open(&diskFile{inode: p.options.Disk.root}, 0)
	n.Go(p.run)
	return p
}

func (p *Process) run() {
	ctx := experimental.WithMemoryAllocator(context.WithValue(context.Background(), processKey{}, p), &p.module.memories)
	m, err := p.module.runtime.InstantiateModule(ctx, p.module.compiled, wazero.NewModuleConfig().WithName("").WithStartFunctions())
	if err != nil {
		p.exit(err)
		return
	}
	p.fuel = m.ExportedGlobal(fuelName).(api.MutableGlobal)
	p.fuel.Set(api.EncodeI64(maxIterations))
	p.budget.calls = maxCalls
	_, err = m.ExportedFunction("_start").Call(ctx)
	if err != nil && !sim.IsUnwinding(err) && p.exhausted() {
		err = fmt.Errorf("%w, in\n%s", errSpins, stackOf(err))
	}
	_ = m.Close(ctx)
	p.memory, p.fuel = nil, nil
	if !sim.IsUnwinding(err) {
		p.exit(err)
	}
}

// errKilled ends a program that was killed.
var errKilled = errors.New("killed")

// Kill terminates the program, like SIGKILL. Options.OnExit is not called.
func (p *Process) Kill() {
	p.killed, p.options.OnExit = true, nil
	p.wake.Wake()
}

// exit records why the program ended and closes its files.
func (p *Process) exit(err error) {
	var exit *sys.ExitError
	switch {
	case errors.As(err, &exit) && exit.ExitCode() == 0, errors.Is(err, errKilled):
		err = nil
	case errors.As(err, &exit):
		err = fmt.Errorf("exited with code %d", exit.ExitCode())
	case err != nil && !errors.Is(err, errSpins):
		err = fmt.Errorf("crashed: %w", err)
	}
	p.exited, p.failure = true, err
	for _, d := range p.files {
		if d != nil {
			d.file.close()
		}
	}
	p.files = nil
	if p.options.OnExit != nil {
		p.options.OnExit()
	}
}

// Exited reports whether the program has exited or was killed. It is false after a node crash.
func (p *Process) Exited() bool { return p.exited }

// Err returns the reason for an abnormal exit, with the tail of standard error. The message
// completes the sentence "the program ...". Err returns nil if the program is running or exited
// with code 0.
func (p *Process) Err() error {
	if p.failure == nil {
		return nil
	}
	stderr := strings.TrimSpace(string(p.stderr))
	if stderr != "" {
		stderr = "; stderr:\n" + stderr
	}
	return fmt.Errorf("%w%s", p.failure, stderr)
}

// WriteStdin writes b to the program's standard input.
func (p *Process) WriteStdin(b []byte) {
	if p.stdin.ended {
		return
	}
	p.stdin.data = append(p.stdin.data, b...)
	p.node.World().AddToHash(b)
	p.wake.Wake()
}

// CloseStdin closes the program's standard input.
func (p *Process) CloseStdin() {
	p.stdin.ended = true
	p.wake.Wake()
}

// maxLine is the maximum length of a line of standard output.
const maxLine = 1 << 20

func (p *Process) writeStdout(b []byte) {
	p.node.World().AddToHash(b)
	if p.options.OnOutput == nil {
		return
	}
	for {
		head, rest, ended := bytes.Cut(b, []byte("\n"))
		p.line = append(p.line, head...)
		if len(p.line) > maxLine {
			panic(fmt.Errorf("it wrote a line of more than %d bytes to standard output", maxLine))
		}
		if !ended {
			return
		}
		line := p.line
		p.line = nil
		p.options.OnOutput(line)
		b = rest
	}
}

// stderrTail is how much of standard error is retained.
const stderrTail = 16 << 10

func (p *Process) writeStderr(b []byte) {
	p.stderr = append(p.stderr, b...)
	if over := len(p.stderr) - 2*stderrTail; over > 0 {
		p.stderr = append(p.stderr[:0], p.stderr[over+stderrTail:]...)
	}
}

func (p *Process) procExit(a args) errno { panic(sys.NewExitError(a.u32(0))) }

func (p *Process) randomGet(a args) errno {
	w := p.node.World()
	for b := range slices.Chunk(p.bytes(a.u32(0), a.u32(1)), 4) {
		copy(b, binary.LittleEndian.AppendUint32(nil, uint32(w.Choose(p.random, 1<<32))))
	}
	return 0
}

// enter is called at the start of each system call.
func (p *Process) enter(m api.Module, c *systemCall) {
	p.memory = m.Memory()
	p.budget.spend()
	if c.name != "sched_yield" && c.name != "clock_time_get" {
		p.budget.yields = 0
	}
}

// setUpHosts makes Options.Hosts resolvable through /etc/hosts, assigning an address to each name.
// There is no DNS server, so nsswitch.conf disables DNS and other names fail immediately.
func (p *Process) setUpHosts() {
	p.hosts = maps.Clone(p.options.Hosts)
	var list strings.Builder
	for i, name := range slices.Sorted(maps.Keys(p.options.Hosts)) {
		if _, err := netip.ParseAddr(name); err == nil {
			continue
		}
		address := fmt.Sprintf("10.1.%d.%d", i/250, i%250+1)
		p.hosts[address] = p.options.Hosts[name]
		fmt.Fprintf(&list, "%s %s\n", address, name)
	}
	p.options.Disk.installEtc(list.String())
}

// installEtc creates /etc, unless it exists.
func (d *Disk) installEtc(hosts string) {
	if _, _, etc := d.lookup("/etc"); etc != nil {
		return
	}
	etc := d.create(true)
	for _, file := range [][2]string{{"hosts", hosts}, {"nsswitch.conf", "hosts: files\n"}} {
		f := d.create(false)
		f.writeAt([]byte(file[1]), 0)
		f.sync()
		etc.link(file[0], f)
	}
	etc.sync()
	d.root.link("etc", etc)
	d.root.sync()
}
