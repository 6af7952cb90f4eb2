//go:build !wasip1

package wasi

import "chasqui/node/virtual/abi"

// This file implements the system calls for the network and the disk. Package node/virtual/abi defines them, as the
// interface of a virtual device that it calls the card. Each function takes its arguments from the WebAssembly stack,
// resolves pointers into the program's memory, calls the simulated Machine, and puts the result into stack[0].
// memory.Read returns a view, not a copy, so the Machine can also write its results there.

// cardModule returns the import module with these calls. Each row has a call's name, its parameter types, its result
// type, and its implementation. The type 'i' is an i32, and 'I' is an i64. Every call returns an i64, which is a
// negated errno if it is negative.
func cardModule() hostModule {
	return hostModule{name: abi.Module, functions: []hostFunction{
		{"net_listen", "ii", 'I', withBuffer(0, netListen)},
		{"net_listen_close", "i", 'I', func(i *Instance, stack []uint64) {
			stack[0] = errnoResult(i.machine.CloseListener(uint32(stack[0])))
		}},
		{"net_dial", "ii", 'I', withBuffer(0, netDial)},
		{"net_address", "iiii", 'I', withBuffer(2, netAddress)},
		{"net_float", "iii", 'I', withBuffer(1, netFloat)},
		{"net_send", "iii", 'I', withBuffer(1, netSend)},
		{"net_recv", "iii", 'I', withBuffer(1, netReceive)},
		{"net_close_write", "i", 'I', func(i *Instance, stack []uint64) {
			stack[0] = errnoResult(i.machine.CloseWrite(uint32(stack[0])))
		}},
		{"net_close", "i", 'I', func(i *Instance, stack []uint64) {
			stack[0] = errnoResult(i.machine.Close(uint32(stack[0])))
		}},
		{"disk_call", "iiIiiii", 'I', diskCall},
		{"disk_result", "iii", 'I', withBuffer(1, diskResult)},
	}}
}

// errnoResult encodes the result of a call that returns only an errno: 0 or a negative number.
func errnoResult(errno abi.Errno) uint64 { return uint64(-int64(errno)) }

// numberResult encodes the result of a call that returns a number or an errno.
func numberResult[N int | uint32](n N, errno abi.Errno) uint64 {
	if errno != 0 {
		return errnoResult(errno)
	}
	return uint64(n)
}

// withBuffer implements a call that has one buffer. Its argument number at is the address, and the next is the length.
func withBuffer(at int, call func(i *Instance, stack []uint64, buffer []byte) uint64) func(*Instance, []uint64) {
	return func(i *Instance, stack []uint64) {
		buffer, ok := i.memory.Read(uint32(stack[at]), uint32(stack[at+1]))
		if !ok {
			stack[0] = errnoResult(abi.Invalid)
			return
		}
		stack[0] = call(i, stack, buffer)
	}
}

// netListen is net_listen(address, len).
func netListen(i *Instance, _ []uint64, address []byte) uint64 {
	return numberResult(i.machine.Listen(string(address)))
}

// netFloat is net_float(op, address, len). It acquires, announces or releases a floating (virtual) IP address.
func netFloat(i *Instance, stack []uint64, ip []byte) uint64 {
	return errnoResult(i.machine.Float(abi.FloatOp(uint32(stack[0])), string(ip)))
}

// netDial is net_dial(address, len).
func netDial(i *Instance, _ []uint64, address []byte) uint64 {
	return numberResult(i.machine.Dial(string(address)))
}

// netAddress is net_address(id, which, out, len). The second argument selects the local, the remote or the listening
// address. The call fails if the address is longer than len.
func netAddress(i *Instance, stack []uint64, out []byte) uint64 {
	address, errno := i.machine.Address(uint32(stack[0]), uint32(stack[1]))
	if errno == 0 && len(address) > len(out) {
		errno = abi.Invalid
	}
	copy(out, address)
	return numberResult(len(address), errno)
}

// netSend is net_send(connection, data, len).
func netSend(i *Instance, stack []uint64, data []byte) uint64 {
	return numberResult(i.machine.Send(uint32(stack[0]), data))
}

// netReceive is net_recv(connection, data, len).
func netReceive(i *Instance, stack []uint64, data []byte) uint64 {
	return numberResult(i.machine.Receive(uint32(stack[0]), data))
}

// diskCall is disk_call(op, handle, offset, name, len, data, len).
func diskCall(i *Instance, stack []uint64) {
	name, ok := i.memory.Read(uint32(stack[3]), uint32(stack[4]))
	data, dataOK := i.memory.Read(uint32(stack[5]), uint32(stack[6]))
	if !ok || !dataOK {
		stack[0] = errnoResult(abi.Invalid)
		return
	}
	stack[0] = uint64(i.machine.Disk(abi.DiskOp(stack[0]), uint32(stack[1]), int64(stack[2]), string(name), data))
}

// diskResult is disk_result(operation, data, len).
func diskResult(i *Instance, stack []uint64, data []byte) uint64 {
	return uint64(i.machine.DiskResult(uint32(stack[0]), data))
}
