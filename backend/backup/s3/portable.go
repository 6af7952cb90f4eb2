package s3

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
)

// portable restricts a client to the part of the S3 API that other services and proxies support too.
func portable(o *sdk.Options) {
	// Google Cloud Storage, and some versions of Backblaze B2, Cloudflare R2, Ceph and MinIO, reject the headers
	// x-amz-checksum-*. Uploads have a Content-MD5 instead, and the manifest has checksums for downloads.
	o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
	o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	o.HTTPSignerV4 = portableSigner{o.HTTPSignerV4}
	o.AuthSchemes = nil // they hold the previous signer, and the SDK makes them again
}

// contentMD5 returns the checksum that all services verify. A bucket with Object Lock rejects uploads without one.
func contentMD5(content []byte) *string {
	sum := md5.Sum(content)
	return aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

// portableSigner signs only what reaches the service unchanged.
type portableSigner struct{ sdk.HTTPSignerV4 }

// SignHTTP implements sdk.HTTPSignerV4.
func (s portableSigner) SignHTTP(ctx context.Context, credentials aws.Credentials, r *http.Request,
	payloadHash, service, region string, now time.Time, options ...func(*v4.SignerOptions)) error {
	// The SDK names the operation in a parameter that no service needs, and that Google Cloud Storage may reject.
	query := r.URL.Query()
	query.Del("x-id")
	r.URL.RawQuery = query.Encode()

	// Google's frontends and CDNs rewrite Accept-Encoding, and some proxies drop the headers about retries. These
	// headers are still sent: without Accept-Encoding, net/http would ask for a compressed response.
	unsigned := http.Header{}
	for _, name := range []string{"Accept-Encoding", "Amz-Sdk-Invocation-Id", "Amz-Sdk-Request"} {
		if values, present := r.Header[name]; present {
			unsigned[name] = values
			delete(r.Header, name)
		}
	}
	err := s.HTTPSignerV4.SignHTTP(ctx, credentials, r, payloadHash, service, region, now, options...)
	maps.Copy(r.Header, unsigned)
	return err
}

// isMissingObject reports whether a request has failed because its object does not exist. The SDK uses the code
// NotFound for a 404 without a body. A missing bucket has another code.
func isMissingObject(err error) bool {
	rejection, ok := errors.AsType[smithy.APIError](err)
	return ok && (rejection.ErrorCode() == "NoSuchKey" || rejection.ErrorCode() == "NotFound")
}
