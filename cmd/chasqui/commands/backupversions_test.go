//go:build unix

package commands_test

import (
	"net/http/httptest"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

func TestRotationInAVersionedBucketSaysThatItFreesNothing(t *testing.T) {
	objects := s3mem.New()
	require.NoError(t, objects.CreateBucket("backups"))
	server := httptest.NewServer(gofakes3.New(objects).Server())
	defer server.Close()
	dev := drill.DevOf(t, "--slots=1")
	defer drill.StartSystem(t, dev.Listen, dev.RunUntil).Stop()
	for name, value := range map[string]string{"AWS_ENDPOINT_URL_S3": server.URL, "AWS_REGION": "us-east-1",
		"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"CHASQUI_ENDPOINT": "http://" + dev.Listen, "CHASQUI_DATA": dev.Data} {
		t.Setenv(name, value)
	}
	const backup = "backup s3://backups/shop --keep 1 -o json"
	drill.MustRun(t, "queue create q", backup)
	require.NotContains(t, drill.MustRun(t, backup), "versioned")

	require.NoError(t, objects.SetVersioningConfiguration("backups",
		gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}))
	said := drill.MustRun(t, backup)
	require.Contains(t, said, "deleted backups still use space")
	require.Regexp(t, `"versioned": ?true`, said)
}
