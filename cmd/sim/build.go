package main

import (
	"fmt"
	"os"

	"chasqui/sim/bugs"
)

type buildCommand struct {
	Out    string `arg:"" help:"File to make." type:"path"`
	Source string `help:"The product's source." default:"." type:"path"`
	Bug    string `help:"Plant this bug (see: sim bugs --list)." xor:"what"`

	Release string `help:"Build this released commit, from the source's history." placeholder:"COMMIT" xor:"what"`
}

// Help is shown by sim build --help.
func (*buildCommand) Help() string {
	return `"make sim-build" does it, with failpoints. Example:

    sim build bin/chasqui.wasm`
}

// Run builds the product for the simulator.
func (c *buildCommand) Run() (err error) {
	work, err := os.MkdirTemp("", "chasqui-build-")
	if err != nil {
		return fmt.Errorf("make a folder to build in: %w", err)
	}
	defer func() {
		if removing := os.RemoveAll(work); removing != nil && err == nil {
			err = removing
		}
	}()
	if c.Release != "" {
		return bugs.BuildRelease(c.Source, work, c.Out, c.Release, bugs.ForSimulator...)
	}
	var planted []string
	if c.Bug != "" {
		if _, err := bugs.Named(c.Bug); err != nil {
			return &exitError{exitUsage, err.Error()}
		}
		planted = append(planted, c.Bug)
	}
	return bugs.Build(c.Source, work, c.Out, planted...)
}
