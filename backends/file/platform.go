package file

// fsKind classifies file systems.
type fsKind int

const (
	local fsKind = iota
	network
	volatile
)
