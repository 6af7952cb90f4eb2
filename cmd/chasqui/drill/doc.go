// Package drill runs the whole program for tests. The product does not import it.
//
// [Run] gives a test a [Drill], which runs servers, commands and clients in virtual time and on a network in memory.
// [StartSystem] starts "chasqui dev" or "chasqui up" in real time, and [RunCommand] runs a command against it. Unless
// a test needs real processes, sockets or terminals, use [Drill.StartDev] and [Drill.Transcript] instead, which do not
// wait. [Parse] only reads a command line.
//
// The TestMain of each package that uses this one must call [Main], which lets the test binary act as the program. Each
// such binary links the whole product, so add tests to a package that has one already.
package drill
