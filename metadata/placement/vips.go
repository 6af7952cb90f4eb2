package placement

import (
	"cmp"
	"slices"

	"chasqui/metadata/catalog"
)

// SpreadVIPs returns the list with a primary and a secondary balancer for each address. balancersOf returns the ids of
// the balancers that can serve an address, in order, and its current holder, or "". If there are no such balancers, the
// address keeps its pair.
//
// An address keeps its balancers if they can still serve it, because a move breaks its clients' connections. Others are
// chosen so that each balancer is the primary of as many addresses as its neighbours, and is the secondary of the next:
// with three of both, the pairs are 1 and 2, 2 and 3, 3 and 1.
func SpreadVIPs(list []catalog.VIP, balancersOf func(*catalog.VIP) (able []string, holder string)) []catalog.VIP {
	// how many addresses each balancer is the primary and the secondary of
	first, second := map[string]int{}, map[string]int{}
	type choice struct {
		*catalog.VIP
		able   []string // not empty
		holder string
	}
	spread := slices.Clone(list)
	var choices []choice
	for i := range spread {
		v := &spread[i]
		able, holder := balancersOf(v)
		if len(able) == 0 {
			first[v.Primary]++
			second[v.Secondary]++
			continue
		}
		choices = append(choices, choice{v, able, holder})
		if !slices.Contains(able, v.Secondary) {
			v.Secondary = ""
		}
		if !slices.Contains(able, v.Primary) {
			v.Primary, v.Secondary = v.Secondary, ""
		}
		first[v.Primary]++
	}
	for _, v := range choices {
		least := leastOf(v.able, first, "")
		switch {
		case v.Primary == "":
			v.Primary = least
			first[least]++
		case first[v.Primary] > first[least]+1:
			first[v.Primary]--
			first[least]++
			stays := v.Primary
			if v.Secondary != "" && v.Secondary == v.holder && v.holder != least { // it hands the address over
				stays = v.holder
			}
			v.Primary, v.Secondary = least, stays
		}
	}
	for _, v := range choices {
		second[v.Secondary]++
	}
	for _, v := range choices {
		if v.Secondary == "" && len(v.able) > 1 {
			v.Secondary = leastOf(v.able, second, v.Primary)
			second[v.Secondary]++
		}
	}
	return spread
}

// leastOf returns the balancer with the lowest count. It skips the balancer after, and breaks ties in favour of the ids
// that follow it.
func leastOf(ids []string, count map[string]int, after string) string {
	start := slices.Index(ids, after) + 1
	candidates := slices.DeleteFunc(slices.Concat(ids[start:], ids[:start]), func(id string) bool { return id == after })
	return slices.MinFunc(candidates, func(a, b string) int { return cmp.Compare(count[a], count[b]) })
}
