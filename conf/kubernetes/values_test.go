//go:build system

package kubernetes

import (
	"cmp"
	"os"
	"strings"
	"testing"

	"pegasus/netcore/testenv"
)

func TestOperatorValuesReachAllPods(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	objects := load(t, written(t, run(t, helm, "template", "pegasus", "chart", "-f", written(t, `
serviceAccount: {create: true, annotations: {role: backups}}
priorityClassName: high
podLabels: {team: shop, app.kubernetes.io/name: other}
podAnnotations: {prometheus.io/scrape: "false"}
redis: {enabled: true, serviceAnnotations: {internal: "true"}}
backup: {secret: s3}
extraEnv: [{name: AWS_REGION, value: north}]
extraEnvFrom: [{configMapRef: {name: proxy}}]
extraVolumes: [{name: keys, secret: {secretName: master}}]
extraVolumeMounts: [{name: keys, mountPath: /etc/pegasus-keys}]
`))))
	inPod := []string{
		`serviceAccountName: "pegasus"`, `priorityClassName: "high"`, "team: shop", `prometheus.io/scrape: "false"`, "name: AWS_REGION",
		"secretRef: {name: s3}", "- configMapRef:", "secretName: master", "mountPath: /etc/pegasus-keys", "mountPath: /tmp",
	}
	for object, wanted := range map[string][]string{
		objects.object(t, "StatefulSet", "pegasus-meta"):    inPod,
		objects.object(t, "StatefulSet", "pegasus-replica"): inPod,
		objects.object(t, "ServiceAccount", `"pegasus"`):    {"role: backups"},
		objects.object(t, "Service", "pegasus-redis"):       {`internal: "true"`},
	} {
		for _, want := range wanted {
			if !strings.Contains(object, want) {
				t.Errorf("%q is missing from:\n%s", want, object)
			}
		}
		if strings.Contains(object, "name: other") || strings.Contains(object, `scrape: "true"`) {
			t.Errorf("a selector's label was replaced, or an annotation was not:\n%s", object)
		}
	}
}

// `helm upgrade --reuse-values` passes the values of the installed chart, which may lack these.
func TestChartRendersWithoutOptionalValues(t *testing.T) {
	helm := testenv.Program(t, cmp.Or(os.Getenv("HELM"), "helm"))
	got := run(t, helm, "template", "pegasus", "chart", "--set", "serviceAccount=null,priorityClassName=null,podLabels=null,podAnnotations=null,"+
		"extraEnv=null,extraEnvFrom=null,extraVolumes=null,extraVolumeMounts=null")
	if want := run(t, helm, "template", "pegasus", "chart"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
