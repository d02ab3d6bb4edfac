//go:build system

package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// apiPod has the fields of a Pod that the chart uses.
type apiPod struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Spec     struct {
		Subdomain       string
		SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
		Containers      []apiContainer
		Volumes         []apiVolume
	}
}

type apiContainer struct {
	Image           string
	Command         []string
	SecurityContext struct {
		AllowPrivilegeEscalation, ReadOnlyRootFilesystem bool
		Capabilities                                     struct{ Drop []string }
	}
	Env []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef         struct{ FieldPath string }
			ResourceFieldRef struct{ Resource string }
		}
	}
	Resources struct{ Requests, Limits map[string]string }
	Ports     []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	StartupProbe, ReadinessProbe, LivenessProbe apiProbe
	Lifecycle                                   struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
}

type apiProbe struct {
	HTTPGet                                         struct{ Path, Port, Scheme string }
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

type apiVolume struct {
	Name                  string
	ConfigMap, Secret     *apiFiles
	PersistentVolumeClaim struct{ ClaimName string }
}

type apiFiles struct {
	Name, SecretName string
	DefaultMode      os.FileMode
}

func (p *apiPod) host() string { return p.Metadata.Name + "." + p.Spec.Subdomain + "." + domain }

// cores parses a quantity of CPU.
func cores(quantity string) float64 {
	n, _ := strconv.ParseFloat(strings.Replace(quantity, "m", "e-3", 1), 64)
	return n
}

// runFlags translates a pod into arguments of `podman run`, and creates its volumes.
func (n *node) runFlags(p *apiPod, l link) ([]string, error) {
	c, owner := &p.Spec.Containers[0], p.Spec.SecurityContext
	flags := []string{
		"--network=ns:" + l.netns(), "--hostname=" + p.Metadata.Name, "--image-volume=ignore", "--no-hosts", "--dns=none",
		fmt.Sprintf("--user=%d:%d", owner.RunAsUser, owner.RunAsGroup), fmt.Sprint("--group-add=", owner.FSGroup),
		fmt.Sprint("--read-only=", c.SecurityContext.ReadOnlyRootFilesystem), "--cap-drop=" + strings.Join(c.SecurityContext.Capabilities.Drop, ","),
		fmt.Sprint("--cpus=", cores(c.Resources.Limits["cpu"])), "--memory=" + c.Resources.Limits["memory"] + "B",
	}
	if !c.SecurityContext.AllowPrivilegeEscalation {
		flags = append(flags, "--security-opt=no-new-privileges")
	}

	sources := map[string]string{
		"metadata.name": p.Metadata.Name, "metadata.namespace": namespace, "requests.cpu": fmt.Sprint(math.Ceil(cores(c.Resources.Requests["cpu"]))),
	}
	var earlier []string
	for _, v := range c.Env {
		value := cmp.Or(strings.NewReplacer(earlier...).Replace(v.Value), sources[v.ValueFrom.FieldRef.FieldPath+v.ValueFrom.ResourceFieldRef.Resource])
		earlier = append(earlier, "$("+v.Name+")", value)
		flags = append(flags, "--env="+v.Name+"="+value)
	}

	home := filepath.Join(n.dir, p.Metadata.UID)
	errs := []error{os.Mkdir(home, 0o755)}
	for name, text := range map[string]string{"hosts": l.hosts(p.host()), "resolv.conf": resolvConf} {
		errs = append(errs, os.WriteFile(filepath.Join(home, name), []byte(text), 0o644))
		flags = append(flags, fmt.Sprintf("--volume=%s/%s:/etc/%[2]s:ro", home, name))
	}
	paths := map[string]string{}
	for _, v := range p.Spec.Volumes {
		paths[v.Name] = filepath.Join(home, v.Name)
		if claim := v.PersistentVolumeClaim.ClaimName; claim != "" {
			paths[v.Name] = filepath.Join(n.dir, claim)
		}
		errs = append(errs, n.createVolume(paths[v.Name], v, owner.FSGroup))
	}
	for _, m := range c.VolumeMounts {
		flags = append(flags, fmt.Sprintf("--mount=type=bind,source=%s,target=%s,ro=%v", paths[m.Name], m.MountPath, m.ReadOnly))
	}
	return append(append(flags, c.Image), c.Command...), errors.Join(errs...)
}

// createVolume gives the directory to root and the pod's group, as a kubelet does.
func (n *node) createVolume(dir string, v apiVolume, group int) error {
	errs := []error{os.MkdirAll(dir, 0o755), os.Chown(dir, 0, group), os.Chmod(dir, 0o775|os.ModeSetgid)}
	var texts struct{ Data map[string]string }
	var secrets struct{ Data map[string][]byte }
	if v.ConfigMap != nil {
		errs = append(errs, n.api.call(http.MethodGet, inNamespace+"configmaps/"+v.ConfigMap.Name, nil, &texts))
	}
	if v.Secret != nil {
		errs = append(errs, n.api.call(http.MethodGet, inNamespace+"secrets/"+v.Secret.SecretName, nil, &secrets))
	}
	for name, text := range texts.Data {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), []byte(text), v.ConfigMap.DefaultMode))
	}
	for name, data := range secrets.Data {
		errs = append(errs, os.WriteFile(filepath.Join(dir, name), data, v.Secret.DefaultMode))
	}
	return errors.Join(errs...)
}
