package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/node/textfile"
	"chasqui/sim/scenario"
)

// scenarioBytesMax bounds the file of a scenario.
const scenarioBytesMax = 16 << 20

// loadScenario resolves a seed, a file, the folder of a kept failure, or a name.
func loadScenario(seed uint64, from string) (*scenario.Scenario, error) {
	return loadMeasured(seed, from, "", &scenario.Organisation{})
}

// loadMeasured is loadScenario with another organisation. The scenario must have the queue, unless that is "".
func loadMeasured(seed uint64, from, queue string, o *scenario.Organisation) (*scenario.Scenario, error) {
	s, err := findScenario(seed, from, o)
	if err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	var queues []string
	for _, q := range s.Workload.Queues {
		queues = append(queues, q.Name)
	}
	if queue != "" && !slices.Contains(queues, queue) {
		return nil, &exitError{exitUsage, fmt.Sprintf("--queue %s: the scenario has only these queues: %s",
			queue, strings.Join(queues, ", "))}
	}
	o.Apply(s)
	if err := s.Validate(); err != nil {
		return nil, &exitError{exitUsage, err.Error()}
	}
	return s, nil
}

func findScenario(seed uint64, from string, o *scenario.Organisation) (*scenario.Scenario, error) {
	switch info, err := os.Stat(from); {
	case from == "" && seed == 0:
		return nil, errors.New("give a --seed (1 or higher), or a scenario: a name, a file or the directory of a failure")
	case from == "":
		return scenario.Draw(seed), nil
	case err == nil && info.IsDir():
		from = filepath.Join(from, "config.json")
	case errors.Is(err, fs.ErrNotExist) && !strings.ContainsAny(from, "./"):
		s, err := scenario.Named(from)
		if err == nil && seed != 0 {
			s.Seed = seed
		}
		return s, err
	}
	file, err := os.Open(from)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	s, err := readScenario(file, seed, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return s, nil
}

// readScenario reads JSON or plain lines. The seed of JSON stays, because it belongs to a kept run.
func readScenario(file *os.File, seed uint64, o *scenario.Organisation) (*scenario.Scenario, error) {
	text, err := io.ReadAll(io.LimitReader(file, scenarioBytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(text) > scenarioBytesMax {
		return nil, fmt.Errorf("a scenario file may have at most %d MiB", scenarioBytesMax>>20)
	}
	text, err = textfile.Decode(text)
	if err != nil {
		return nil, err
	}
	if filepath.Ext(file.Name()) == ".json" || bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return scenario.Read(bytes.NewReader(text))
	}
	s, warnings, err := scenario.CheckText(bytes.NewReader(text), o)
	for _, warning := range warnings {
		fmt.Fprintf(os.Stderr, "sim: %s: %s\n", file.Name(), warning)
	}
	if err == nil && seed != 0 {
		s.Seed = seed
	}
	return s, err
}
