package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"chasqui/sim/bugs"
	"chasqui/sim/wasi"
)

// programName is the product's binary beside this program. Those of other versions (scenario.Scenario.Versions) are
// there too, as chasqui-next.wasm and, for example, chasqui-c94aab2a.wasm.
const programName = "chasqui.wasm"

// beside returns the path of a file in this program's folder.
func beside(name string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the sim executable: %w", err)
	}
	return filepath.Join(filepath.Dir(self), name), nil
}

// loaded is a compiled program and what replays need to find it again.
type loaded struct {
	*wasi.Program
	// hash is the beginning of the SHA-256 of the binary: a seed belongs to one binary.
	hash   string
	path   string
	source string // see bugs.SourceOf
}

// path returns where the product's binary is.
func (c *commands) path() (string, error) {
	if c.Program != "" {
		return c.Program, nil
	}
	return beside(programName)
}

// load reads and compiles the product's binary. stop frees what it takes.
func (c *commands) load() (program *loaded, stop func(), err error) {
	path, err := c.path()
	if err != nil {
		return nil, nil, err
	}
	end := c.progress.track("compiling chasqui from WebAssembly to machine code")
	program, stopIt, err := compile(path, cmp.Or(c.Cache, c.passingCache))
	end()
	if err != nil {
		return nil, nil, err
	}
	others := &otherVersions{cache: c.Cache, source: program.source, progress: c.progress,
		programs: map[string]func() *wasi.Program{}}
	if c.VersionsFrom != "" {
		others.build = c.buildVersion
	}
	program.Other = others.program
	return program, func() { others.stop(); stopIt() }, nil
}

// compile reads and compiles a binary, and keeps the result in the folder cache, by default one beside the binary.
func compile(path, cache string) (program *loaded, stop func(), err error) {
	wasm, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, &exitError{exitUsage, fmt.Sprintf("%v: build it with make sim-build, "+
			"or give its path with --program",
			err)}
	}
	if cache == "" {
		cache = filepath.Join(filepath.Dir(path), "sim-cache")
	}
	ctx := context.Background()
	engine, err := wasi.NewEngine(ctx, cache)
	if err != nil {
		return nil, nil, err
	}
	stop = func() {
		if err := engine.Close(ctx); err != nil {
			fmt.Fprintf(os.Stderr, "sim: closing the engine: %v\n", err)
		}
	}
	compiled, err := engine.Compile(wasm)
	if err != nil {
		stop()
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	return &loaded{Program: compiled, hash: fmt.Sprintf("%x", sha256.Sum256(wasm))[:12], path: path,
		source: bugs.SourceOf(wasm)}, stop, nil
}

// stuck ends the process because a program never waits.
func stuck(seed uint64, host string) {
	fmt.Fprintf(os.Stderr, "sim: seed %d: the process on %s has not blocked for a minute, "+
		"and is probably in an endless loop. Replay with --logs to see what it did last.\n", seed, host)
	os.Exit(exitHarness)
}
