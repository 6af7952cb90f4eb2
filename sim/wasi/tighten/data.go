package tighten

import "fmt"

// dataMax bounds the addresses of a module's data.
const dataMax = 1 << 30

// TakeData returns a module without its data section, and what that section would write into the memory, from address 0
// on. The caller must put the data there before the module runs. An engine would copy up to 100,000 segments at each
// start, and most processes never read the larger part of them.
func TakeData(wasm []byte) (rest, data []byte, err error) {
	defer recoverMalformed(&err)
	r := &reader{bytes: wasm}
	r.take(headerBytes)
	for r.more() {
		start := r.at
		id := r.byte()
		section := &reader{bytes: r.take(r.uint32())}
		if id != sectionData {
			continue
		}
		for range section.uint32() {
			if section.uint32() != 0 || section.byte() != opI32Const { // 0 is an active segment of the first memory
				return nil, nil, fmt.Errorf("a segment of data is not as Go writes it: %w", errMalformed)
			}
			address, end, segment := section.int64(), section.byte(), section.take(section.uint32())
			if end != opEnd || address < 0 || address > dataMax {
				return nil, nil, fmt.Errorf("a segment of data has the address %d: %w", address, errMalformed)
			}
			data = append(data, make([]byte, max(0, int(address)+len(segment)-len(data)))...)
			copy(data[address:], segment)
		}
		return append(wasm[:start:start], wasm[r.at:]...), data, nil
	}
	return wasm, nil, nil
}
