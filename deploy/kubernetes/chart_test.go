// Package kubernetes has the Helm chart. Its tests are a separate Go module, so that chasqui does not depend on Helm.
package kubernetes

import (
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

// values is the content of a values file.
type values = map[string]any

// release is what the chart makes of values.
type release struct {
	hosts    appsv1.StatefulSet
	settings corev1.Secret
	services []corev1.Service
	budget   policyv1.PodDisruptionBudget
}

// render returns what an installation of the chart makes.
func render(t *testing.T, given values) (*release, error) {
	t.Helper()
	c, err := loader.Load("chasqui")
	require.NoError(t, err)
	return renderChart(t, c, given, false)
}

// renderChart reads every object as Kubernetes does, and refuses names that Kubernetes does not know.
func renderChart(t *testing.T, c *chart.Chart, given values, upgrade bool) (*release, error) {
	t.Helper()
	options := common.ReleaseOptions{Name: "shop", Namespace: "default", IsInstall: !upgrade, IsUpgrade: upgrade}
	all, err := util.ToRenderValues(c, given, options, common.DefaultCapabilities)
	if err != nil {
		return nil, err
	}
	files, err := engine.Render(c, all)
	if err != nil {
		return nil, err
	}
	r := new(release)
	for name, file := range files {
		if !strings.HasSuffix(name, ".yaml") {
			continue
		}
		for _, text := range strings.Split(file, "\n---\n") {
			var kind struct{ Kind string }
			require.NoError(t, yaml.Unmarshal([]byte(text), &kind), text)
			object := map[string]any{"StatefulSet": &r.hosts, "Secret": &r.settings, "PodDisruptionBudget": &r.budget}[kind.Kind]
			if kind.Kind == "Service" {
				r.services = append(r.services, corev1.Service{})
				object = &r.services[len(r.services)-1]
			}
			require.NotNil(t, object, "%s: %s", name, kind.Kind)
			require.NoError(t, yaml.UnmarshalStrict([]byte(text), object), text)
		}
	}
	return r, nil
}

func TestKubernetesKnowsAllThatTheChartSays(t *testing.T) {
	for name, given := range map[string]values{
		"the least": {"token": "T"},
		"everything": {"token": "T", "replicas": 4, "invitations": values{"shop-3": "I"}, "certificate": "c", "keyring": "k",
			"storage": values{"class": "fast"}, "settings": values{"no-delete-queue": true}},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := render(t, given)
			require.NoError(t, err)
			require.Len(t, r.services, 3)
			require.Len(t, r.settings.StringData, int(*r.hosts.Spec.Replicas))
			labels := r.hosts.Spec.Template.Labels
			require.Equal(t, labels, r.hosts.Spec.Selector.MatchLabels)
			require.Equal(t, labels, r.budget.Spec.Selector.MatchLabels)
			for _, service := range r.services {
				require.Equal(t, labels, service.Spec.Selector)
			}
		})
	}
	r, err := render(t, values{"token": "T", "replicas": 4, "invitations": values{"shop-3": "I"},
		"settings": values{"no-delete-queue": true}})
	require.NoError(t, err)
	require.YAMLEq(t, "serve: {join: T, max-memory: 2048, no-delete-queue: true}", r.settings.StringData["shop-0"])
	require.YAMLEq(t, "serve: {join: I, max-memory: 2048, no-delete-queue: true}", r.settings.StringData["shop-3"])
}

// A pod that can serve nothing loses its clients, and is not restarted. Other pods and operators still reach it.
func TestOnlyClientsAvoidAPodThatCannotServe(t *testing.T) {
	r, err := render(t, values{"token": "T"})
	require.NoError(t, err)
	container := r.hosts.Spec.Template.Spec.Containers[0]
	require.Equal(t, "/readyz?servingz&whole", container.ReadinessProbe.HTTPGet.Path)
	require.Equal(t, "/livez", container.LivenessProbe.HTTPGet.Path)
	for _, service := range r.services {
		require.Equal(t, service.Name != "shop", service.Spec.PublishNotReadyAddresses, service.Name)
	}
}

func TestPodsGetCredentials(t *testing.T) {
	r, err := render(t, values{"token": "T", "environment": "s3", "serviceAccount": "backups"})
	require.NoError(t, err)
	pod := r.hosts.Spec.Template.Spec
	require.Equal(t, "backups", pod.ServiceAccountName)
	require.Equal(t, "s3", pod.Containers[0].EnvFrom[0].SecretRef.Name)
}

func TestPodsGetTheFilesThatSettingsName(t *testing.T) {
	r, err := render(t, values{"token": "T", "files": "login"})
	require.NoError(t, err)
	pod := r.hosts.Spec.Template.Spec
	volume := pod.Volumes[len(pod.Volumes)-1]
	require.Equal(t, "login", volume.Secret.SecretName)
	require.Contains(t, pod.Containers[0].VolumeMounts,
		corev1.VolumeMount{Name: volume.Name, MountPath: "/etc/chasqui/files", ReadOnly: true})
}

// The Pod Security Standard "restricted" demands these settings, and no others that are absent by default.
func TestPodsAreRestricted(t *testing.T) {
	r, err := render(t, values{"token": "T", "files": "f", "certificate": "c", "keyring": "k"})
	require.NoError(t, err)
	text, err := os.ReadFile("../../examples/pod.yaml")
	require.NoError(t, err)
	_, second, _ := strings.Cut(string(text), "\n---\n")
	var example corev1.Pod
	require.NoError(t, yaml.UnmarshalStrict([]byte(second), &example))
	for _, pod := range []corev1.PodSpec{r.hosts.Spec.Template.Spec, example.Spec} {
		require.True(t, *pod.SecurityContext.RunAsNonRoot)
		require.NotZero(t, *pod.SecurityContext.RunAsUser)
		require.Equal(t, corev1.SeccompProfileTypeRuntimeDefault, pod.SecurityContext.SeccompProfile.Type)
		for _, c := range pod.Containers {
			require.False(t, *c.SecurityContext.AllowPrivilegeEscalation)
			require.Equal(t, &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}, c.SecurityContext.Capabilities)
		}
		for _, v := range pod.Volumes {
			require.True(t, v.Secret != nil || v.ConfigMap != nil || v.Projected != nil, v.Name)
		}
	}
	require.Contains(t, example.Spec.Containers[0].Env, corev1.EnvVar{Name: "AWS_DEFAULT_REGION", Value: "us-east-1"},
		"boto3 does not read AWS_REGION")
}

// TestPodsOfOthersGetRoles: the frontends ask the API server, for which they need the token of their own pod.
func TestPodsOfOthersGetRoles(t *testing.T) {
	r, err := render(t, values{"token": "T", "podRoles": true})
	require.NoError(t, err)
	require.True(t, *r.hosts.Spec.Template.Spec.AutomountServiceAccountToken)
	require.YAMLEq(t, "serve: {join: T, max-memory: 2048, issuer: [kubernetes]}", r.settings.StringData["shop-0"])
	for _, others := range []any{"https://a", []any{"https://a"}, []any{"https://a", "kubernetes"}} {
		r, err = render(t, values{"token": "T", "podRoles": true, "settings": values{"issuer": others}})
		require.NoError(t, err)
		require.YAMLEq(t, "serve: {join: T, max-memory: 2048, issuer: ['https://a', kubernetes]}",
			r.settings.StringData["shop-0"])
	}
	r, err = render(t, values{"token": "T"})
	require.NoError(t, err)
	require.False(t, *r.hosts.Spec.Template.Spec.AutomountServiceAccountToken)
}

func TestMaxMemoryIsASize(t *testing.T) {
	for size, mib := range map[string]string{"1.5GiB": "1536", "2g": "2048", "500MB": "476"} {
		r, err := render(t, values{"token": "T", "maxMemory": size})
		require.NoError(t, err)
		require.YAMLEq(t, "serve: {join: T, max-memory: "+mib+"}", r.settings.StringData["shop-0"])
	}
}

// The first start after an upgrade may need the memory of an earlier version, so only the request is small.
func TestAPodRequestsLittleMemory(t *testing.T) {
	r, err := render(t, values{"token": "T"})
	require.NoError(t, err)
	resources := r.hosts.Spec.Template.Spec.Containers[0].Resources
	require.Equal(t, "256Mi", resources.Requests.Memory().String())
	require.Equal(t, "3840Mi", resources.Limits.Memory().String())
}

// Pods check that clients accept the certificate.
func TestClientsKnowTheServiceByItsName(t *testing.T) {
	for want, settings := range map[string]values{"https://shop.default:9324": {},
		"https://sqs.example.org": {"public-url": "https://sqs.example.org"}} {
		r, err := render(t, values{"token": "T", "certificate": "c", "settings": settings})
		require.NoError(t, err)
		require.YAMLEq(t, "serve: {join: T, max-memory: 2048, public-url: '"+want+"'}", r.settings.StringData["shop-0"])
	}
}

func TestOnlyNewSettingsStartPodsAgain(t *testing.T) {
	template := func(more values) corev1.PodTemplateSpec {
		given := values{"token": "T"}
		maps.Copy(given, more)
		r, err := render(t, given)
		require.NoError(t, err)
		return r.hosts.Spec.Template
	}
	before := template(nil)
	for name, value := range map[string]any{"replicas": 4, "service": values{"type": "NodePort"},
		"storage": values{"size": "1Ti"}} {
		require.Equal(t, before, template(values{"invitations": values{"shop-3": "I"}, name: value}), name)
	}
	require.NotEqual(t, before, template(values{"settings": values{"no-delete-queue": true}}))
	require.NotEqual(t, before, template(values{"service": values{"port": 80}}), "the port is in --service-address")
	require.NotEqual(t, template(values{"certificate": "c"}),
		template(values{"certificate": "c", "service": values{"port": 80}}), "the port is in --public-url")
}

func TestWrongValuesAreRefused(t *testing.T) {
	for _, c := range []struct {
		given values
		says  string
	}{
		{values{}, "chasqui host invite --found"},
		{values{"token": "T", "replcias": 3}, "replcias"},
		{values{"token": "T", "replicas": 2}, "replicas"},
		{values{"token": "T", "replicas": 1}, "cannot shrink"},
		{values{"replicas": 1, "invitations": values{"shop-1": "I"}}, "cannot shrink"},
		{values{"invitations": values{"shop-1": "I"}}, "chasqui host invite shop-2.shop-hosts --role all"},
		{values{"replicas": 1, "backup": values{"to": "/backups"}}, "together with backup.claim"},
		{values{"replicas": 1, "backup": values{"to": "s3://bucket/"}}, "s3://BUCKET/PREFIX"},
		{values{"replicas": 1, "backup": values{"to": "/data/b", "claim": "c"}}, "give /backups"},
		{values{"replicas": 1, "backup": values{"keep": 3}}, "need backup.to"},
		{values{"replicas": 1, "backup": values{"to": "s3://b/p", "keep": 0}}, "keep"},
		{values{"replicas": 1, "backup": values{"to": "s3://b/p", "every": "daily"}}, "every"},
		{values{"token": "T", "replicas": 4}, "chasqui host invite shop-3.shop-hosts --role all"},
	} {
		_, err := render(t, c.given)
		require.ErrorContains(t, err, c.says)
	}
}

func TestApplicationsGetTheServiceAndKeepTheirQueueURLs(t *testing.T) {
	r, err := render(t, values{"token": "T", "service": values{"type": "LoadBalancer", "port": 80}})
	require.NoError(t, err)
	require.Contains(t, r.hosts.Spec.Template.Spec.Containers[0].Env,
		corev1.EnvVar{Name: "CHASQUI_SERVICE_ADDRESS", Value: "shop.default:80"})
	require.NotContains(t, r.settings.StringData["shop-0"], "public-url", "outside clients cannot resolve the Service")
}

func TestPodsGetDeclaredQueues(t *testing.T) {
	declare := func(retention float64) *release {
		r, err := render(t, values{"replicas": 1, "topics": values{"news": values{}},
			"queues": values{"orders": values{"messageRetentionPeriod": retention}}})
		require.NoError(t, err)
		return r
	}
	r := declare(1209600)
	require.Equal(t, "queues:\n  orders:\n    messageRetentionPeriod: 1209600\ntopics:\n  news: {}\n",
		r.settings.StringData["queues.yaml"])
	require.Contains(t, r.hosts.Spec.Template.Spec.Containers[0].Args, "--queues=/etc/chasqui/queues.yaml")
	require.NotEqual(t, r.hosts.Spec.Template, declare(60).hosts.Spec.Template, "pods apply the file when they start")
}
