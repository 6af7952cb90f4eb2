//go:build !wasip1

package wasi

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime/debug"
	"slices"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/api"
	"github.com/tetratelabs/wazero/experimental"
	"github.com/tetratelabs/wazero/sys"

	"chasqui/node/virtual/abi"
	"chasqui/sim/world"
)

// This file runs one WebAssembly program as a coroutine. Resume switches to the program. When the program blocks in a
// system call, that call switches back by calling Instance.suspend. To end a program in the middle of a call, the call
// panics with the value unwind. A host function is the Go implementation of a system call.

const (
	// entryPoint is the exported function that runs the whole program.
	entryPoint = "_start"
	// defaultMemoryPages is an instance's memory limit unless Options sets one: 256 MiB. A Go program starts with 16 MiB.
	defaultMemoryPages = 4096
	// maximumMemoryPages is what 32 bits can address: 4 GiB.
	maximumMemoryPages = 65536
	// pageBytes is the size of a page of linear memory.
	pageBytes = 65536
	// eventsPerRead limits how many network and disk events the program gets from one read.
	eventsPerRead = 256
)

// Instance is a running program on a simulated host. It is not safe for concurrent use.
type Instance struct {
	program   *Program
	machine   Machine
	args, env [][]byte
	module    api.Module
	memory    api.Memory
	// next, stop and yield control the coroutine (see iter.Pull). yield suspends the program until the next Resume, and
	// returns false if the program must end instead.
	next  func() (world.Wait, bool)
	stop  func()
	yield func(world.Wait) bool
	// events is a reusable buffer for Machine.Events.
	events [eventsPerRead]abi.Event
	stderr stderrTail
	// ended says that the program is over and its memory is freed. exited says that it called proc_exit.
	ended, exited bool
	// code and detail are the results of Exit.
	code   uint32
	detail string
	// machinePanic holds a panic of the Machine other than world.Killed. That is a bug in the simulator, and Resume passes
	// it on to its caller.
	machinePanic any
}

var _ world.Guest = (*Instance)(nil)

// instanceContext lets a host function find the instance that calls it.
type instanceContext struct {
	context.Context
	instance *Instance
}

// unwind is the value with which a host function panics to end the instance. wazero unwinds the program's stack, and
// returns the value as the error of the entry point. The actual reason is recorded in the Instance.
var unwind = sys.NewExitError(ExitKilled)

// Start creates an instance whose system calls go to machine. It does not run until the first Resume. Start fails if
// there is not enough memory, or if the program imports a function that this package does not provide.
func (p *Program) Start(machine Machine, opts Options) (*Instance, error) {
	i := &Instance{program: p, machine: machine, args: cStrings(opts.Args), env: cStrings(slices.Concat(opts.Env, p.Env))}
	pages := min(opts.MemoryLimitPages, maximumMemoryPages)
	if pages == 0 {
		pages = defaultMemoryPages
	}
	allocator := &memoryAllocator{limitBytes: uint64(pages) * pageBytes}
	ctx := &instanceContext{experimental.WithMemoryAllocator(context.Background(), allocator), i}
	var err error
	i.module, err = p.instantiate(ctx, allocator)
	if err != nil {
		return nil, fmt.Errorf("start program: %w", err)
	}
	i.memory = i.module.Memory()
	i.next, i.stop = iter.Pull(func(yield func(world.Wait) bool) {
		i.yield = yield
		_, err := i.module.ExportedFunction(entryPoint).Call(ctx)
		i.end(err)
	})
	return i, nil
}

// instantiate loads the program into memory from allocator, without running it. wazero panics if the limit is below the
// program's initial memory, so instantiate turns a panic into an error.
func (p *Program) instantiate(ctx context.Context, allocator *memoryAllocator) (module api.Module, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("no memory within the limit of %d bytes: %v", allocator.limitBytes, r)
		}
		if err != nil {
			err = errors.Join(err, allocator.err)
			allocator.memory.Free()
		}
	}()
	// An empty name allows many instances of one module. An empty list of start functions keeps wazero from running it.
	config := wazero.NewModuleConfig().WithName("").WithStartFunctions()
	module, err = p.engine.runtime.InstantiateModule(ctx, p.compiled, config)
	if err != nil || p.data == nil {
		return module, err
	}
	// Compile has taken the initial content of memory out of the module, and kept it in p.data. Put it in place now.
	if p.data.size > module.Memory().Size() {
		return nil, errors.Join(errors.New("its data is larger than its memory"), module.Close(ctx))
	}
	if err := p.data.place(&allocator.memory); err != nil {
		return nil, errors.Join(fmt.Errorf("place its data: %w", err), module.Close(ctx))
	}
	return module, nil
}

// cStrings returns NUL-terminated copies of the strings.
func cStrings(s []string) [][]byte {
	c := make([][]byte, len(s))
	for n := range s {
		c[n] = append([]byte(s[n]), 0)
	}
	return c
}

// Resume runs the program until it blocks, and returns what it waits for. running is false once it has ended. If a
// method of the Machine panicked with anything but world.Killed, Resume panics too.
func (i *Instance) Resume() (wait world.Wait, running bool) {
	wait, running = i.next()
	if i.machinePanic != nil {
		panic(i.machinePanic)
	}
	return wait, running
}

// Exit returns the program's exit code. If that is not 0, detail is the end of its standard error, such as the message
// and stack of a panic. The code is ExitKilled for an instance that was killed. Both results are zero until the program
// has ended.
func (i *Instance) Exit() (code uint32, detail string) { return i.code, i.detail }

// Kill ends the instance and frees its memory. It must not be called during the instance's Resume. It does nothing if
// the instance has already ended.
func (i *Instance) Kill() {
	i.stop()      // unwinds a program that has started, whose coroutine then calls i.end
	i.end(unwind) // needed if the program has never run; otherwise it does nothing
}

// end notes how the program ended, and frees its memory. err is what the call of the entry point returned.
func (i *Instance) end(err error) {
	if i.ended {
		return
	}
	i.ended = true
	if i.program.Ended != nil {
		memory, _ := i.memory.Read(0, i.memory.Size()) // the whole memory is never out of range
		i.program.Ended(memory)
	}
	if closeErr := i.module.Close(context.Background()); closeErr != nil {
		err = errors.Join(err, closeErr)
	}
	i.module = nil
	i.memory = nil
	switch {
	case err == nil: // main has returned without calling proc_exit, so the code stays 0
	case i.exited: // the method Instance.exit has already set code and detail
	case errors.Is(err, unwind):
		i.code = ExitKilled
		i.detail = "killed"
	default:
		i.code = ExitTrap
		i.detail = err.Error()
	}
}

// exit implements proc_exit. It does not return.
func (i *Instance) exit(code uint32) {
	i.exited = true
	i.code = code
	if code != 0 {
		i.detail = i.stderr.String()
	}
	i.stderr = stderrTail{}
	panic(unwind)
}

// catch is deferred in every host function. It turns any panic into unwind, and saves unexpected ones for Resume.
func (i *Instance) catch() {
	switch reason := recover(); reason {
	case nil:
		return
	case unwind, any(world.Killed{}): // an exit or a simulated crash, which is expected
	default:
		i.machinePanic = fmt.Sprintf("%v\n\nin the machine under a program:\n%s", reason, debug.Stack())
	}
	panic(unwind)
}

// suspend pauses the program, and makes the current Resume return w. It returns at the next Resume. If the instance is
// killed instead, it panics with unwind.
func (i *Instance) suspend(w world.Wait) {
	if !i.yield(w) {
		panic(unwind)
	}
}
