package app

// The tests are in package app_test, because package drill imports this one.

const ConfigBytesMax = configBytesMax

var (
	AddFlags   = addFlags
	ChildNamed = childNamed
	IsSetting  = isSetting
	Plain      = plain
	TryValue   = tryValue
	WithCode   = withCode
)
