package topics

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

func TestEveryActionAndAttributeIsClassified(t *testing.T) {
	for name := range actions {
		assert.True(t, consequence.Classifies(name), "%s needs a row in frontend/consequence/actions.go", name)
	}
	ofTopics, ofSubscriptions := AllAttributeNames()
	ofTopics = slices.DeleteFunc(ofTopics, func(name string) bool { // these are only stored
		return slices.ContainsFunc(feedbackAttributes(), func(a topicAttribute) bool { return a.name == name })
	})
	for _, setting := range catalog.Settings() {
		if strings.HasPrefix(setting.API(), webhookPrefix) {
			ofTopics = append(ofTopics, setting.API())
		}
	}
	classifiedOfTopics, classifiedOfSubscriptions := consequence.ClassifiedAttributes()
	assert.ElementsMatch(t, ofTopics, classifiedOfTopics, "see frontend/consequence/topic.go")
	assert.ElementsMatch(t, ofSubscriptions, classifiedOfSubscriptions, "see frontend/consequence/topic.go")
}
