package redis

import (
	"fmt"
	"path/filepath"
	"testing"

	"pegasus/netcore/testenv"
)

func installJava(t *testing.T) string {
	if out, err := run("", "javac", "-version"); err != nil {
		testenv.Missing(t, "javac", fmt.Sprintf("%v\n%s", err, out))
	}
	pom, err := filepath.Abs(filepath.Join("testdata", "pom.xml"))
	must(t, err)
	return install(t, "jedis-8.0.2-lettuce-7.9.0",
		[]string{"cp", pom, "."}, []string{"mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
}

// TestJava uses Jedis and Lettuce, each as a client of one server and as one of a cluster.
func TestJava(t *testing.T) {
	suite(t, installJava(t), "Suite.java", "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "jars/*")
}
