package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"chasqui/node"
	"chasqui/node/level"
)

// levelName is a file with the highest level of the groups of the folder (package level), in decimal digits. It may
// be missing while that is 1. An earlier program refuses the folder by it, before it meets anything that it cannot
// read.
const levelName = "level"

// levelAgain begins a second line that repeats the level, so that a rotten digit is not taken for a later version.
// Earlier programs read only the first line.
const levelAgain = "level "

// repeatedFrom is the first level whose file has the second line. A replay of an old log still records lower levels.
const repeatedFrom = 10

// WriteLevel notes that the folder holds data of a level, which must be at least that noted before. It is durable on
// return. Two calls must not overlap.
//
// The file is overwritten where it is: a follower whose disk is full must go along when its group gets another level.
// A few bytes in one sector are written as a whole or not at all.
func WriteLevel(disk node.Disk, level int) (err error) {
	digits := strconv.Itoa(level)
	content := encodeLevel(level)
	file, err := disk.Open(levelName)
	if errors.Is(err, fs.ErrNotExist) {
		return WriteFile(disk, levelName, content)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return err
	}
	_, err = file.WriteAt(content, 0)
	if errors.Is(err, node.ErrDiskFull) && size == int64(len(digits)) { // the file cannot grow, but "10" replaces "9\n"
		_, err = file.WriteAt([]byte(digits), 0)
	}
	if err != nil {
		return err
	}
	return file.Sync()
}

// ReplaceLevel is WriteLevel for a file that is missing or damaged. It needs free space.
func ReplaceLevel(disk node.Disk, level int) error {
	return WriteFile(disk, levelName, encodeLevel(level))
}

func encodeLevel(level int) []byte {
	content := fmt.Appendf(nil, "%d\n", level)
	if level >= repeatedFrom {
		content = fmt.Appendf(content, "%s%d\n", levelAgain, level)
	}
	return content
}

// CompleteLevel adds the second line, if the disk had no room for it before and has room now.
func CompleteLevel(disk node.Disk, noted int) error {
	if noted < repeatedFrom {
		return nil
	}
	text, err := ReadFile(disk, levelName, sizeMax)
	if err == nil && string(text) == strconv.Itoa(noted) {
		err = WriteLevel(disk, noted)
	}
	if errors.Is(err, node.ErrDiskFull) {
		return nil
	}
	return err
}

// ReadLevel returns the level that was noted last, 1 if none was.
func ReadLevel(disk node.Disk) (int, error) { return notedLevel(disk, ".") }

func notedLevel(disk node.Disk, folder string) (int, error) {
	text, err := ReadFile(disk, path.Join(folder, levelName), sizeMax)
	if errors.Is(err, fs.ErrNotExist) {
		return 1, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read the level of the data directory: %w", err)
	}
	var noted int
	first, second, repeated := strings.Cut(string(text), levelAgain)
	if _, err := fmt.Sscanf(first, "%d\n", &noted); err != nil || repeated && first != second {
		return 0, fmt.Errorf("%w: the file %s contains %q", node.ErrDamaged, levelName, text)
	}
	return noted, nil
}

// CheckLevel returns a level.Unsupported if a data folder, which is a folder of the disk, holds data of a higher
// level than this program supports.
func CheckLevel(disk node.Disk, folder string) error {
	noted, err := notedLevel(disk, folder)
	if err == nil && noted > level.Newest {
		err = level.Supported().Check("its data", noted)
	}
	return err
}
