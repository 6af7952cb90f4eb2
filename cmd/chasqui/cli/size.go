package cli

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/node/bytesize"
)

// Sizes makes a parser read integer flags with the tag type:"size" as package bytesize does. Such a flag counts bytes,
// or MiB if it also has the tag mib. A bare number is of that unit.
func Sizes() kong.Option {
	return kong.NamedMapper("size", kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
		token, err := ctx.Scan.PopValue("size")
		if err != nil {
			return err
		}
		text, unit := fmt.Sprint(token.Value), bytesize.Size(1)
		if number, ok := token.Value.(float64); ok { // from a configuration file
			text = strconv.FormatFloat(number, 'f', 0, 64)
		}
		if ctx.Value.Tag.Has("mib") {
			unit = 1 << 20
		}
		n, err := countOf(text, unit)
		if target.Kind() == reflect.Pointer {
			target.Set(reflect.New(target.Type().Elem()))
		}
		reflect.Indirect(target).SetInt(n)
		return err
	}))
}

// countOf returns how many whole units a size has.
func countOf(text string, unit bytesize.Size) (int64, error) {
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return n, nil
	}
	var size bytesize.Size
	switch err := size.UnmarshalText([]byte(text)); {
	case text != "" && strings.Trim(text, "0123456789. ") == "":
		return 0, fmt.Errorf("%q needs a unit, such as MiB", text)
	case err != nil:
		return 0, err
	case size > 0 && size < unit: // 0 may mean that there is no limit
		return 0, fmt.Errorf("%s is less than %v", text, unit)
	}
	return int64(size / unit), nil
}
