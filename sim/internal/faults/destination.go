package faults

import (
	"slices"

	"chasqui/sim/scenario"
)

// The faults of the disk that has the scheduled backups of all machines.

func (effects) DestinationHung() effect {
	return effect{begin: hangDestination, lift: func(in *Injector, a *Active) {
		if !in.stillHas(a.Kind) {
			in.cluster.Destination.Slow(1)
			in.cluster.Destination.Unhang()
		}
	}}
}

func hangDestination(in *Injector, a *Active) bool {
	if a.Arg > 0 {
		in.cluster.Destination.Slow(float64(a.Arg))
	} else {
		in.cluster.Destination.Hang()
	}
	return true
}

func (effects) DestinationFull() effect {
	return effect{begin: fillDestination, lift: func(in *Injector, a *Active) {
		if !in.stillHas(a.Kind) {
			in.cluster.Destination.NotFull()
		}
	}}
}

func fillDestination(in *Injector, a *Active) bool {
	in.cluster.Destination.Full(a.Arg)
	return true
}

func (effects) DestinationEmptied() effect {
	return effect{begin: func(in *Injector, _ *Active) bool {
		in.cluster.EmptyDestination()
		return true
	}}
}

// stillHas reports whether a fault of a kind is active.
func (in *Injector) stillHas(kind scenario.FaultKind) bool {
	return slices.ContainsFunc(in.Active, func(a *Active) bool { return a.Kind == kind })
}
