package commands

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

func TestABatchSizeIsRestoredOnlyWhereAllFrontendsObeyIt(t *testing.T) {
	check := levelCheck(func(text string) { t.Error(text) })
	queues := []*catalog.Queue{{Name: "q", Attributes: catalog.Attributes{PushBatchSize: 1}}}
	require.ErrorContains(t, check(feature.PushBatchSize-1, queues, nil), "ChasquiPushBatchSize")
	require.NoError(t, check(feature.PushBatchSize, queues, nil))
}
