package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
)

// triesMax limits the consecutive connections that return no data.
const triesMax = 5

// object reads an object and then its continuations. A restore reads only as fast as its cluster accepts messages, so a
// connection may end before the object does. The next connection resumes at the same offset.
type object struct {
	*Bucket
	ctx      context.Context // an io.Reader has no other way to get one
	key      string
	etag     *string
	at, size int64
	body     io.ReadCloser // nil between two connections
}

// connect requests the unread rest of the object.
func (o *object) connect() error {
	request := &sdk.GetObjectInput{Bucket: &o.bucket, Key: &o.key, IfMatch: o.etag}
	if o.at > 0 {
		request.Range = aws.String(fmt.Sprintf("bytes=%d-", o.at))
	}
	found, err := o.client.GetObject(o.ctx, request)
	if err != nil {
		return err
	}
	if o.etag == nil && found.ContentLength == nil { // the file would seem empty, and its backup damaged
		return errors.Join(errors.New("the response has no Content-Length"), found.Body.Close())
	}
	if o.etag == nil {
		o.etag, o.size = found.ETag, aws.ToInt64(found.ContentLength)
	}
	o.body = found.Body
	return nil
}

// Read implements io.Reader. It reconnects if needed.
func (o *object) Read(p []byte) (n int, err error) {
	for range triesMax {
		if o.at == o.size {
			if err := o.follow(); err != nil {
				return 0, err
			}
		}
		if o.body == nil {
			err = o.connect()
		}
		if o.body != nil {
			n, err = o.body.Read(p)
			o.at += int64(n)
		}
		if err != nil {
			err = errors.Join(err, o.Close())
		}
		if n > 0 {
			return n, nil // the next Read meets the error, or connects again
		}
		if o.ctx.Err() != nil {
			break
		}
	}
	// The error is not wrapped: io.ErrUnexpectedEOF of a connection would look like a damaged file.
	return 0, fmt.Errorf("after %d of %d bytes: %v", o.at, o.size, err)
}

// follow switches to the object that continues the file, or returns io.EOF.
func (o *object) follow() error {
	if o.size != int64(o.partsMax)*partBytes {
		return io.EOF
	}
	rest, err := o.open(o.ctx, o.key+more)
	if errors.Is(err, fs.ErrNotExist) {
		return io.EOF
	}
	if err != nil {
		return err
	}
	err = o.Close()
	*o = *rest
	return err
}

// Close ends the connection, if there is one.
func (o *object) Close() error {
	if o.body == nil {
		return nil
	}
	body := o.body
	o.body = nil
	return body.Close()
}
