package kubernetes

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestTheGrowthDoesNotRestartTheOnlyPod(t *testing.T) {
	one, err := render(t, values{"replicas": 1})
	require.NoError(t, err)
	require.YAMLEq(t, "serve: {alone: true, max-memory: 2048}", one.settings.StringData["shop-0"])
	three, err := render(t, values{"invitations": values{"shop-1": "B", "shop-2": "C"}})
	require.NoError(t, err)
	require.Equal(t, one.hosts.Spec.Template, three.hosts.Spec.Template)
	const common = "max-memory: 2048, hosts: [shop-0.shop-hosts, shop-1.shop-hosts, shop-2.shop-hosts]"
	require.YAMLEq(t, "serve: {"+common+"}", three.settings.StringData["shop-0"], "an empty disk founds no cluster")
	require.YAMLEq(t, "serve: {join: C, "+common+"}", three.settings.StringData["shop-2"])
	abandoned, err := render(t, values{"replicas": 1, "invitations": values{"shop-1": "", "shop-2": ""}})
	require.NoError(t, err)
	require.Equal(t, one.settings, abandoned.settings)
}

func TestPodsGetTheSettingsOfBackups(t *testing.T) {
	r, err := render(t, values{"token": "T", "backup": values{"to": "s3://b/p", "every": "6h", "keep": 28.0}})
	require.NoError(t, err)
	require.Subset(t, r.hosts.Spec.Template.Spec.Containers[0].Args,
		[]string{"--backup-to=s3://b/p", "--backup-every=6h", "--backup-keep=28"})
	r, err = render(t, values{"replicas": 1, "backup": values{"to": "/backups", "claim": "nfs"}})
	require.NoError(t, err)
	pod := r.hosts.Spec.Template.Spec
	volume := pod.Volumes[len(pod.Volumes)-1]
	require.Equal(t, "nfs", volume.PersistentVolumeClaim.ClaimName)
	require.Contains(t, pod.Containers[0].VolumeMounts, corev1.VolumeMount{Name: volume.Name, MountPath: "/backups"})
}
