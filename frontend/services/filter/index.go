package filter

import (
	"net/netip"
	"slices"
)

// literal is a rule that can be looked up: a value, or a masked netip.Prefix.
type literal any

// index has the rules of all keys with one name. Each distinct literal has a result of its own in an object, so a
// value costs the same however many keys ask for it.
type index struct {
	// seen is the number of the result that says whether the name has had a simple value.
	seen int
	// numbers has the number of each literal's result.
	numbers map[literal]int
	// lengths are the distinct lengths of the prefixes.
	lengths []int
	// tested are the keys with other rules, which are tried on each value.
	tested []*key
}

// indexRules adds the rules of one of the place's keys to the index of its name.
func (p *place) indexRules(k *key) {
	x := &p.indexes[p.names[k.name]]
	if len(k.rules) > 0 {
		x.tested = append(x.tested, k)
	}
	for _, l := range k.literals {
		if _, ok := x.numbers[l]; !ok {
			x.numbers[l] = p.newResult()
		}
		k.literalNumbers = append(k.literalNumbers, x.numbers[l])
		if prefix, ok := l.(netip.Prefix); ok && !slices.Contains(x.lengths, prefix.Bits()) {
			x.lengths = append(x.lengths, prefix.Bits())
		}
	}
}

// mark sets the results of the literals that match a value.
func (x *index) mark(results []outcome, v value) {
	if number, ok := x.numbers[v]; ok {
		results[number] = yes
	}
	if len(x.lengths) == 0 || v.kind != '"' {
		return
	}
	address, err := netip.ParseAddr(v.text)
	if err != nil || address.Zone() != "" { // it is in no range
		return
	}
	for _, bits := range x.lengths {
		if number, ok := x.numbers[netip.PrefixFrom(address, bits).Masked()]; ok {
			results[number] = yes
		}
	}
}
