package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/sim/bugs"
)

// nightlySuffix follows the name of a bug to select the program that has all bugs of its night: see loadNightly.
const nightlySuffix = "@nightly"

// loadWith loads the product, or builds it with a bug if there is one.
func (c *commands) loadWith(bug string) (program *loaded, stop func(), err error) {
	if bug == "" {
		return c.load()
	}
	if _, err := bugs.InGroup(bug); err == nil {
		if program, stop, err = c.loadGroup(".", bug); err != nil {
			return nil, nil, err
		}
		return program.with(""), stop, nil
	}
	name, nightly := strings.CutSuffix(bug, nightlySuffix)
	planted, err := bugs.Named(name)
	if err != nil {
		return nil, nil, &exitError{exitUsage, err.Error()}
	}
	if !nightly {
		return c.loadBug(".", planted)
	}
	shared, err := sharedOn(".", planted.Night())
	if err != nil {
		return nil, nil, err
	}
	if !includes(shared, planted) {
		return nil, nil, &exitError{exitUsage, fmt.Sprintf("no nightly binary contains %s: omit %s", name, nightlySuffix)}
	}
	program, stop, err = c.loadNightly(".", shared)
	if err != nil {
		return nil, nil, err
	}
	return program.with(name), stop, nil
}

// sharedOn returns the bugs that the nightly program of a day has.
func sharedOn(source string, day uint64) ([]bugs.Bug, error) {
	return inWorkDirectory(func(work string) ([]bugs.Bug, error) { return bugs.SharedOn(source, work, day) })
}

func includes(all []bugs.Bug, bug bugs.Bug) bool {
	return slices.ContainsFunc(all, func(other bugs.Bug) bool { return other.Name == bug.Name })
}

// loadNightly loads one program with the bugs of sharedOn switched off. A build costs more than most hunts.
func (c *commands) loadNightly(source string, shared []bugs.Bug) (program *loaded, stop func(), err error) {
	return c.loadSwitched(source, "chasqui-nightly.wasm", shared)
}

// loadBug builds the product with a bug. A bug of a group always gets the program of its group, because a run repeats
// itself only with the same program.
func (c *commands) loadBug(source string, bug bugs.Bug) (program *loaded, stop func(), err error) {
	if bug.Group == "" {
		return c.loadBugged(source, bug.Name)
	}
	if program, stop, err = c.loadGroup(source, bug.Group); err != nil {
		return nil, nil, err
	}
	return program.with(bug.Name), stop, nil
}

// loadGroup builds the product with all bugs of a group switched off, and loads it. The machine code is kept.
func (c *commands) loadGroup(source, group string) (program *loaded, stop func(), err error) {
	all, err := bugs.InGroup(group)
	if err != nil {
		return nil, nil, err
	}
	return c.loadSwitched(source, "chasqui-group-"+group+".wasm", all)
}

// loadSwitched is loadGroup for any bugs. The program is a file beside the simulator.
func (c *commands) loadSwitched(source, file string, all []bugs.Bug) (program *loaded, stop func(), err error) {
	var names []string
	for _, bug := range all {
		names = append(names, bug.Name)
	}
	work, err := os.MkdirTemp("", "chasqui-bugs-")
	if err != nil {
		return nil, nil, fmt.Errorf("create a build directory: %w", err)
	}
	defer os.RemoveAll(work)
	grouped := *c
	if grouped.Program, err = beside(file); err != nil {
		return nil, nil, err
	}
	end := c.progress.announce(building(names))
	err = bugs.BuildSwitched(source, work, grouped.Program, names...)
	end()
	if err != nil {
		return nil, nil, err
	}
	return grouped.load()
}

// with switches on one bug in the program of a group, and all others off.
func (l *loaded) with(bug string) *loaded {
	l.Env = []string{bugs.SwitchVariable + "=" + bug}
	return l
}

// loadBugged builds the product with some patches of package bugs, and loads it.
func (c *commands) loadBugged(source string, names ...string) (program *loaded, stop func(), err error) {
	work, err := os.MkdirTemp("", "chasqui-bugs-")
	if err != nil {
		return nil, nil, fmt.Errorf("create a build directory: %w", err)
	}
	defer func() {
		if removing := os.RemoveAll(work); removing != nil && err == nil {
			err = removing
		}
	}()
	bugged := *c
	bugged.passingCache = filepath.Join(work, "sim-cache") // such a program is run once
	bugged.Program = filepath.Join(work, programName)
	end := c.progress.announce(building(names))
	err = bugs.Build(source, work, bugged.Program, names...)
	end()
	if err != nil {
		return nil, nil, err
	}
	return bugged.load()
}
