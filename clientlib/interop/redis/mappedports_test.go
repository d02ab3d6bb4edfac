package redis

import (
	"net"
	"path/filepath"
	"slices"
	"testing"

	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// TestClientsBehindMappedPortsOutliveTheirServer runs Predis on both kinds of Sentinel port, and
// valkey-glide in cluster mode. Each reports the port that it was given for its server.
func TestClientsBehindMappedPortsOutliveTheirServer(t *testing.T) {
	testcluster.ShortLeases(t)
	if !allFrameworks() {
		t.Skip("installs PHP and Python clients, so it runs only with " + envFrameworks + "=all")
	}
	php, python := testenv.Program(t, "php"), installPythonFrom(t, "glide.txt")
	predis := install(t, "predis-1.1.10", []string{"apt-get", "download", "php-predis=1.1.10-2"}, []string{"sh", "-c", "dpkg -x *.deb ."})
	r := &sentinelRun{cluster: startCluster(t, ordinary, 3), t: t, ports: map[string]string{}}
	addresses, sentinels := r.MapRedisPorts()
	var ports []string
	for _, address := range addresses {
		_, port, _ := net.SplitHostPort(address)
		ports = append(ports, port)
	}
	awaitMaster(t, addresses)
	for name, list := range map[string][]string{"Predis": sentinels, "Predis-plain": addresses} {
		r.start(predis, "client.php", append([]string{name}, list...), php, "-n", "-d", "include_path=usr/share/php", "-d", "error_reporting=1")
	}
	r.start(python, "glide_client.py", addresses, filepath.Join(python, "bin/python"))

	clients := []string{"Predis", "Predis-plain", "glide"}
	mapped := func(port string) bool { return slices.Contains(ports, port) }
	r.await(clients, "writes through a mapped port", mapped)
	for _, client := range []string{"Predis", "glide"} {
		r.await([]string{client}, "has a server", func(port string) bool {
			r.removed = port
			return mapped(port)
		})
		server := r.At(r.Replicas()[slices.Index(ports, r.removed)])
		r.Must(r.Kill(server.Name))
		r.awaitMove(clients)
		r.await(clients, "writes through a mapped port", mapped)
		r.Must(r.Start(server.Name))
		r.Settle()
	}
}
