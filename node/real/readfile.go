package real

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// ReadFile returns the content of a file anywhere on the machine, an error if it has more than bytesMax. Unlike a Disk
// it follows symbolic links, and needs only the right to read.
func ReadFile(path string, bytesMax int64) (content []byte, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, explainDenied(err, path)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	content, err = io.ReadAll(io.LimitReader(file, bytesMax+1))
	if err == nil && int64(len(content)) > bytesMax {
		return nil, fmt.Errorf("%s has more than %d bytes", path, bytesMax)
	}
	return content, err
}
