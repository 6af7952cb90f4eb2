package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	"chasqui/sim/bugs"
	"chasqui/sim/scenario"
)

type buildCommand struct {
	Out    string `arg:"" help:"Output file." type:"path"`
	Source string `help:"Source directory of chasqui." default:"." type:"existingdir"`
	Bug    string `help:"Inject this bug (see: sim bugs --list)." xor:"what"`

	Release string `help:"Build this release commit from the git history of the source." placeholder:"COMMIT" xor:"what"`
}

// Help is shown by sim build --help.
func (*buildCommand) Help() string {
	return `"make sim-build" runs this command. The binary includes failpoints. Example:

    sim build bin/chasqui.wasm`
}

// Run builds the product for the simulator.
func (c *buildCommand) Run(cli *commands) (err error) {
	work, err := os.MkdirTemp("", "chasqui-build-")
	if err != nil {
		return fmt.Errorf("create a build directory: %w", err)
	}
	defer func() {
		if removing := os.RemoveAll(work); removing != nil && err == nil {
			err = removing
		}
	}()
	if c.Release != "" {
		defer cli.progress.announce("building " + versionName(c.Release) + " for WebAssembly")()
		return bugs.BuildRelease(c.Source, work, c.Out, c.Release, bugs.ForSimulator...)
	}
	var planted []string
	if c.Bug != "" {
		if _, err := bugs.Named(c.Bug); err != nil {
			return &exitError{exitUsage, err.Error()}
		}
		planted = append(planted, c.Bug)
	}
	defer cli.progress.announce(building(planted))()
	return bugs.Build(c.Source, work, c.Out, planted...)
}

// inWorkDirectory calls use with a temporary directory for the files of a build, and then removes it.
func inWorkDirectory[T any](use func(work string) (T, error)) (result T, err error) {
	work, err := os.MkdirTemp("", "chasqui-build-")
	if err != nil {
		return result, fmt.Errorf("create a build directory: %w", err)
	}
	result, err = use(work)
	return result, cmp.Or(err, os.RemoveAll(work))
}

// building returns the progress message for a build with some patches of package bugs.
func building(patches []string) string {
	subject := "chasqui"
	switch {
	case slices.Equal(patches, []string{bugs.NextVersion}):
		subject = versionName(scenario.VersionNext)
	case len(patches) == 1:
		subject = "chasqui with " + patches[0]
	case len(patches) > 1:
		subject = fmt.Sprintf("chasqui with %d patches", len(patches))
	}
	return "building " + subject + " for WebAssembly"
}
