//go:build !wasip1

package wasi

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/tetratelabs/wazero"
	"github.com/tetratelabs/wazero/experimental"

	"chasqui/sim/wasi/tighten"
)

// Engine compiles WebAssembly binaries with wazero, and holds what their instances share: the machine code and the host
// functions. Its methods are safe for concurrent use, and different Programs and Instances of one Engine may be used
// concurrently.
type Engine struct {
	runtime wazero.Runtime
	cache   wazero.CompilationCache
}

// NewEngine returns an engine that caches machine code in the directory cacheDir, so that later runs of the simulator
// need not compile the same binary again. It creates the directory if needed. If cacheDir is "", nothing is cached on
// disk.
func NewEngine(ctx context.Context, cacheDir string) (*Engine, error) {
	cache := wazero.NewCompilationCache()
	if cacheDir != "" {
		var err error
		cache, err = wazero.NewCompilationCacheWithDir(cacheDir)
		if err != nil {
			return nil, fmt.Errorf("open the cache of compiled programs: %w", err)
		}
	}
	config := wazero.NewRuntimeConfig().WithCompilationCache(cache).WithDebugInfoEnabled(false)
	e := &Engine{runtime: wazero.NewRuntimeWithConfig(ctx, config), cache: cache}
	// Register the system calls: those of WASI, and those for the network and the disk (the card).
	for _, m := range []hostModule{systemModule(), cardModule()} {
		if err := m.instantiate(ctx, e.runtime); err != nil {
			return nil, errors.Join(err, e.Close(ctx))
		}
	}
	return e, nil
}

// Close releases the engine's resources, and the memory that was kept for reuse. All its instances must have ended.
func (e *Engine) Close(ctx context.Context) error {
	releaseUnusedMemory()
	return errors.Join(e.runtime.Close(ctx), e.cache.Close(ctx))
}

// Program is a compiled binary, of which any number of instances can be started.
type Program struct {
	// Other, if not nil, returns another version of the program by name, or nil if there is none. Simulations of rolling
	// upgrades use it.
	Other func(version string) *Program
	// Ended, if not nil, is called with the memory of each instance that has exited or was killed, just before that memory
	// is freed. It must not keep the slice. Instances that run in parallel may call it concurrently.
	Ended func(memory []byte)
	// Env is added to the environment of each instance.
	Env []string

	engine   *Engine
	compiled wazero.CompiledModule
	data     *initialData // the initial content of memory; nil if the module's own data segments provide it
}

// Compile compiles a binary that was built for wasip1. It fails unless wasm is a WebAssembly module with the entry
// point "_start" and one memory. It first rewrites the module into an equivalent, faster one (see package tighten).
func (e *Engine) Compile(wasm []byte) (*Program, error) {
	tight, err := tighten.Rewrite(wasm)
	if err != nil {
		return nil, fmt.Errorf("compile program: %w", err)
	}
	// Take the data segments out of the module, so that instances can share them instead of each getting a copy.
	tight, data, err := tighten.TakeData(tight)
	if err != nil {
		return nil, fmt.Errorf("compile program: %w", err)
	}
	p, err := e.CompileAsItIs(tight)
	if err != nil || len(data) == 0 {
		return p, err
	}
	p.data, err = newInitialData(data)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("keep the data of the program: %w", err), p.compiled.Close(context.Background()))
	}
	return p, nil
}

// CompileAsItIs is like Compile, but does not rewrite the module.
func (e *Engine) CompileAsItIs(wasm []byte) (*Program, error) {
	ctx := experimental.WithCompilationWorkers(context.Background(), runtime.GOMAXPROCS(0))
	compiled, err := e.runtime.CompileModule(ctx, wasm)
	if err != nil {
		return nil, fmt.Errorf("compile program: %w", err)
	}
	if compiled.ExportedFunctions()[entryPoint] == nil || len(compiled.ExportedMemories()) != 1 {
		return nil, errors.Join(fmt.Errorf("compile program: no entry point %q or no memory", entryPoint),
			compiled.Close(ctx))
	}
	return &Program{engine: e, compiled: compiled}, nil
}
