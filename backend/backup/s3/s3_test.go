package s3_test

import (
	"bytes"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"chasqui/backend/backup"
	"chasqui/backend/backup/s3"
)

// open returns a client of a service in this process that speaks the API of S3 and has one bucket.
func open(t *testing.T, adjust ...func(*strict)) *sdk.Client {
	objects := s3mem.New()
	service := &strict{Handler: gofakes3.New(objects).Server(), objects: objects, parts: map[string][]int64{}}
	for _, change := range adjust {
		change(service)
	}
	server := httptest.NewTLSServer(service)
	t.Cleanup(server.Close)
	client := sdk.New(sdk.Options{
		Region: "us-east-1", BaseEndpoint: aws.String(server.URL), UsePathStyle: true, HTTPClient: server.Client(),
		Credentials:                credentials.NewStaticCredentialsProvider("key", "secret", ""),
		RequestChecksumCalculation: aws.RequestChecksumCalculationWhenSupported, // as in s3.Open
		ResponseChecksumValidation: aws.ResponseChecksumValidationWhenSupported,
	})
	require.NoError(t, objects.CreateBucket("backups"))
	return client
}

// strict rejects what the fake service accepts and other services do not:
//
//   - S3: parts below 5 MiB, except the last one. With Object Lock, uploads without a checksum
//   - Cloudflare R2: parts of several sizes, except that the last one may be smaller
//   - Google Cloud Storage and proxies: a signature of headers that they rewrite, and the parameter x-id
//   - Google Cloud Storage: the deletion of an object that does not exist
//   - Backblaze B2: conditional writes
//   - many services: the headers x-amz-checksum-*, and checksums that follow the bytes
//
// It also ends each response after a MiB, as S3 may when its client reads slowly.
type strict struct {
	http.Handler
	objects *s3mem.Backend
	parts   map[string][]int64 // the sizes of each upload's parts
	// before, unless it is nil, may handle a request instead.
	before func(http.ResponseWriter, *http.Request) (handled bool)
}

var rewrittenHeaders = regexp.MustCompile(`SignedHeaders=[^,]*(accept-encoding|amz-sdk-invocation-id|amz-sdk-request)`)

func (s *strict) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.before != nil && s.before(w, r) {
		return
	}
	if status, code := s.rejection(r); code != "" {
		http.Error(w, "<Error><Code>"+code+"</Code></Error>", status)
		return
	}
	if r.Method == http.MethodGet && strings.Count(r.URL.Path, "/") > 2 {
		w = &cut{w, 1 << 20}
	}
	s.Handler.ServeHTTP(w, r)
}

func (s *strict) rejection(r *http.Request) (status int, code string) {
	query := r.URL.Query()
	for name := range r.Header {
		if strings.Contains(strings.ToLower(name), "-checksum-") || name == "X-Amz-Trailer" {
			return http.StatusBadRequest, "InvalidArgument"
		}
	}
	switch {
	case rewrittenHeaders.MatchString(r.Header.Get("Authorization")):
		return http.StatusForbidden, "SignatureDoesNotMatch"
	case query.Has("x-id"), r.Header.Get("Accept-Encoding") != "identity":
		return http.StatusBadRequest, "InvalidArgument"
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "":
		return http.StatusBadRequest, "InvalidRequest"
	case r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "":
		return http.StatusNotImplemented, "NotImplemented"
	case r.Method == http.MethodDelete && !query.Has("uploadId"):
		if _, err := s.objects.HeadObject("backups", strings.TrimPrefix(r.URL.Path, "/backups/")); err != nil {
			return http.StatusNotFound, "NoSuchKey"
		}
	case r.Method == http.MethodPut && query.Has("partNumber"):
		s.parts[query.Get("uploadId")] = append(s.parts[query.Get("uploadId")], r.ContentLength)
	case r.Method == http.MethodPost && query.Has("uploadId"):
		sizes := s.parts[query.Get("uploadId")]
		last := len(sizes) - 1
		differs := func(size int64) bool { return size != sizes[0] }
		if sizes[last] > sizes[0] || last > 0 && sizes[0] < 5<<20 || slices.ContainsFunc(sizes[:last], differs) {
			return http.StatusBadRequest, "InvalidPart"
		}
	}
	return 0, ""
}

// cut ends an answer after some bytes.
type cut struct {
	http.ResponseWriter
	left int
}

func (c *cut) Write(p []byte) (int, error) {
	n, err := c.ResponseWriter.Write(p[:min(len(p), c.left)])
	if c.left -= n; c.left == 0 && err == nil {
		panic(http.ErrAbortHandler)
	}
	return n, err
}

func TestFilesComeBackAsTheyWere(t *testing.T) {
	client := open(t)
	bucket, err := s3.New(client, "backups/chasqui/monday", func(text string) { t.Error(text) })
	require.NoError(t, err)
	require.NoError(t, bucket.Unused(t.Context()))
	_, err = bucket.Open(t.Context(), "nothing")
	require.ErrorIs(t, err, fs.ErrNotExist)
	for name, size := range map[string]int{"empty": 0, "small": 1000, "in parts": 20 << 20, "a+b=c": 10,
		backup.ManifestName: 10} {
		content := bytes.Repeat([]byte("0123456789"), size/10)
		to, err := bucket.Create(t.Context(), name)
		require.NoError(t, err)
		for rest := content; len(rest) > 0; {
			n := min(len(rest), 200_000+len(rest)%100_003) // writes need not fit the parts
			_, err := to.Write(rest[:n])
			require.NoError(t, err)
			rest = rest[n:]
		}
		_, err = bucket.Open(t.Context(), name)
		require.ErrorIs(t, err, fs.ErrNotExist, "it is there only when it is whole")
		require.NoError(t, to.Close())
		from, err := bucket.Open(t.Context(), name)
		require.NoError(t, err)
		got, err := io.ReadAll(from)
		require.NoError(t, err)
		require.NoError(t, from.Close())
		require.True(t, bytes.Equal(content, got), name)
	}
	require.ErrorContains(t, bucket.Unused(t.Context()), "its own prefix")
	require.NoError(t, bucket.Remove(t.Context(), "small"))
	_, err = bucket.Open(t.Context(), "small")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t, bucket.Remove(t.Context(), "small"), "a retry, or a directory, finds no object")
	other, err := s3.New(client, "backups/chasqui/mon", func(text string) { t.Error(text) })
	require.NoError(t, err)
	require.NoError(t, other.Unused(t.Context()))
}

// No object takes more parts than S3 allows.
func TestALargeFileIsInSeveralObjects(t *testing.T) {
	client := open(t)
	bucket, err := s3.New(client, "backups/monday", func(text string) { t.Error(text) })
	require.NoError(t, err)
	bucket.SetPartsMax(1)
	for _, objects := range []int{1, 3} {
		content := bytes.Repeat([]byte("01234567"), objects<<20)
		to, err := bucket.Create(t.Context(), "log")
		require.NoError(t, err)
		_, err = to.Write(content)
		require.NoError(t, err)
		require.NoError(t, to.Close())
		found, err := bucket.List(t.Context())
		require.NoError(t, err)
		require.Len(t, found, objects)
		from, err := bucket.Open(t.Context(), "log")
		require.NoError(t, err)
		got, err := io.ReadAll(from)
		require.NoError(t, err)
		require.NoError(t, from.Close())
		require.True(t, bytes.Equal(content, got))
		require.NoError(t, bucket.Remove(t.Context(), "log"))
		require.NoError(t, bucket.Unused(t.Context()), "nothing is left")
	}
}

func TestAListingDescribesFiles(t *testing.T) {
	client := open(t, func(s *strict) {
		s.before = func(w http.ResponseWriter, _ *http.Request) bool {
			_, err := io.WriteString(w, `<ListBucketResult>
				<Contents><Key>p/cold</Key><Size>1</Size><StorageClass>DEEP_ARCHIVE</StorageClass></Contents>
				<Contents><Key>p/large</Key><Size>5</Size><StorageClass>GLACIER_IR</StorageClass></Contents>
				<Contents><Key>p/large.more</Key><Size>2</Size></Contents>
				<Contents><Key>p/unknown</Key></Contents>
			</ListBucketResult>`)
			return err == nil
		}
	})
	bucket, err := s3.New(client, "backups/p", func(text string) { t.Error(text) })
	require.NoError(t, err)
	files, err := bucket.Describe(t.Context())
	require.NoError(t, err)
	require.Equal(t, map[string]backup.ListedFile{
		"cold":    {Bytes: 1, HasSize: true, Archived: true},
		"large":   {Bytes: 7, HasSize: true},
		"unknown": {},
	}, files)
}

func TestABucketTellsWhetherDeletedFilesTakeSpace(t *testing.T) {
	for _, test := range []struct {
		name, deleteMarker, versioning string
		want                           bool
	}{
		{name: "no versioning", versioning: "<VersioningConfiguration/>"},
		{name: "no permission to ask"},
		{name: "delete markers", deleteMarker: "true", want: true},
		{name: "only the configuration tells", want: true,
			versioning: "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
	} {
		respond := func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.Method == http.MethodDelete && test.deleteMarker != "":
				w.Header().Set("X-Amz-Delete-Marker", test.deleteMarker)
			case r.URL.Query().Has("versioning") && test.versioning == "":
				w.WriteHeader(http.StatusForbidden)
			case r.URL.Query().Has("versioning"):
				http.Error(w, test.versioning, http.StatusOK)
			default:
				return false
			}
			return true
		}
		bucket, err := s3.New(open(t, func(s *strict) { s.before = respond }), "backups/all", func(string) {})
		require.NoError(t, err)
		require.NoError(t, bucket.Below("monday").Remove(t.Context(), "log"))
		require.Equal(t, test.want, bucket.KeepsDeleted(t.Context()), test.name)
	}
}

func TestAPlaceHasABucketAndAPrefix(t *testing.T) {
	for _, place := range []string{"", "backups", "backups/", "/monday"} {
		_, err := s3.New(nil, place, func(text string) { t.Error(text) })
		require.ErrorContains(t, err, "give a bucket and a prefix")
	}
}
