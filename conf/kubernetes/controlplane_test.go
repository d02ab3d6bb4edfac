//go:build system

package kubernetes

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pegasus/netcore/testenv"
)

// controlPlane is a real API server with the controllers that a StatefulSet needs. It has neither a
// scheduler nor a kubelet, which would change settings of the whole machine: see node.
type controlPlane struct {
	client http.Client
	token  string
}

const apiURL = "https://127.0.0.1:6443"

// startControlPlane also points Helm and kubectl at it, and creates the namespace.
func startControlPlane(t *testing.T, dir string) *controlPlane {
	t.Helper()
	c := &controlPlane{token: rand.Text()}
	key, certificate := filepath.Join(dir, "api.key"), filepath.Join(dir, "api.pem")
	run(t, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1",
		"-keyout", key, "-out", certificate)
	c.client.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authorities(t, certificate)}}
	config := written(t, fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": %q}}]}`, apiURL, certificate, c.token, namespace))
	t.Setenv("KUBECONFIG", config)
	t.Setenv("HOME", dir)

	background(t, dir, "etcd", "--data-dir", filepath.Join(dir, "etcd"))
	background(t, dir, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address="+router,
		"--tls-cert-file="+certificate, "--tls-private-key-file="+key, "--service-cluster-ip-range=10.213.0.0/24",
		"--service-account-issuer=test", "--service-account-key-file="+key, "--service-account-signing-key-file="+key,
		"--watch-cache=false", // it needs a newer etcd
		"--token-auth-file="+written(t, c.token+",test,test,system:masters\n"))
	testenv.Succeeds(t, "the API server is ready", func() error { return c.call(http.MethodGet, "/readyz", nil, nil) })
	background(t, dir, "kube-controller-manager", "--kubeconfig="+config, "--leader-elect=false", "--secure-port=0",
		"--controllers=statefulset,garbagecollector,serviceaccount,disruption")
	run(t, "kubectl", "create", "namespace", namespace)
	run(t, "kubectl", "label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
	return c
}

func authorities(t *testing.T, path string) *x509.CertPool {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(text)
	return pool
}

// background runs a program until the test ends.
func background(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	log, err := os.Create(filepath.Join(dir, program+".log"))
	must(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, log, log
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
}

// object is a JSON object for a request.
type object = map[string]any

// inNamespace is the path of the test's objects in the core API.
const inNamespace = "/api/v1/namespaces/" + namespace + "/"

// call sends a request, and decodes the answer into reply unless that is nil.
func (c *controlPlane) call(method, path string, body object, reply any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	request, err := http.NewRequest(method, apiURL+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	switch {
	case response.StatusCode >= http.StatusBadRequest:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case err != nil || reply == nil:
		return err
	}
	return json.Unmarshal(text, reply)
}
