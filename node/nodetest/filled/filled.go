// Package filled makes values for tests that must notice when a field is lost, even one that was added later.
package filled

import (
	"fmt"
	"math/rand/v2"
	"reflect"
)

// Value returns a T in which no exported field is zero, at any depth. Equal seeds give equal values. Numbers are small,
// and slices have one element, so that the values fit most limits. A uint8, which is often an enumeration, is 1 or 2.
func Value[T any](seed uint64) (value T) {
	fill(reflect.ValueOf(&value).Elem(), rand.New(rand.NewPCG(seed, 0)))
	return value
}

func fill(v reflect.Value, random *rand.Rand) {
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() || field.Anonymous {
				fill(value, random)
			}
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), random)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), random)
	case kind == reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i), random)
		}
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(fmt.Sprint("text", random.IntN(1000)))
	case kind == reflect.Uint8:
		v.SetUint(1 + random.Uint64N(2))
	case v.CanUint():
		v.SetUint(1 + random.Uint64N(9))
	case v.CanInt():
		v.SetInt(1 + random.Int64N(9))
	default:
		panic(fmt.Sprintf("filled: cannot fill a %v", v.Type()))
	}
}
