package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// A plain copy reads and writes copyBufferBytes at a time, and syncs each file of copyFileBytes once.
const copyBufferBytes, copyFileBytes = 256 << 10, 64 << 20

// filesIn returns the files below a folder whose names have a suffix, and their size. A server may work in the folder.
// The reserve of chasqui does not count, because it has no contents.
func filesIn(dir, suffix string) (files []string, bytes int64, err error) {
	err = filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && strings.HasSuffix(name, suffix) && info.Name() != "reserve" {
			files, bytes = append(files, name), bytes+info.Size()
		} else if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return files, bytes, err
}

// plainCopy returns how long one stream over TLS takes to make a durable copy of so many bytes of a folder's files.
// network may be nil.
func plainCopy(ctx context.Context, from string, bytes int64, network *slowNetwork) (_ time.Duration, err error) {
	files, _, err := filesIn(from, "")
	if err != nil {
		return 0, err
	}
	to, err := os.MkdirTemp("", "chasqui-bench-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(to)) }()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(bytes))
		left := bytes
		for i := len(files) - 1; i >= 0 && left > 0; i-- { // the journal comes last
			if file, err := os.Open(files[i]); err == nil {
				n, _ := copyUpTo(w, file, left) // the receiver notices if bytes are missing
				left -= n
				_ = file.Close() // it was only read
			}
		}
	}))
	defer server.Close()
	if network != nil {
		if err := network.delay(server.Listener.Addr().String()); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	answer, err := server.Client().Get(server.URL)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	for at := int64(0); at < bytes; at += copyFileBytes {
		file, err := os.Create(filepath.Join(to, fmt.Sprint(at)))
		if err != nil {
			return 0, err
		}
		_, err = copyUpTo(file, answer.Body, copyFileBytes)
		if err := errors.Join(err, file.Sync(), file.Close(), ctx.Err()); err != nil {
			return 0, fmt.Errorf("the plain copy: %w", err)
		}
	}
	return time.Since(began), nil
}

func copyUpTo(to io.Writer, from io.Reader, bytes int64) (int64, error) {
	return io.CopyBuffer(struct{ io.Writer }{to}, io.LimitReader(from, bytes), make([]byte, copyBufferBytes))
}
