package kits_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestJava(t *testing.T) {
	if *kitsDir != "" {
		isolateMaven(t)
	}
	p := newProject(t, "testing-java.md", "java")
	const (
		mvn      = "mvn -B -ntp test -Dtest="
		option   = " -Djunit.jupiter.execution.parallel."
		parallel = option + "enabled=true" + option + "config.strategy=fixed" + option + "config.fixed.parallelism=8"
		scopes   = mvn + "'Scope*'" + parallel + option + "mode.classes.default=concurrent"
		jars     = `"$KITS"/maven/io/github/travisjeffery/*/*/*.jar`
	)

	t.Run("calls", func(t *testing.T) { p.pass(t, mvn+"Calls") })
	t.Run("scopes", func(t *testing.T) { p.pass(t, scopes, "Tests run: 15,") })
	t.Run("log", func(t *testing.T) { p.fail(t, mvn+"Runner#assertion+timeout", loggedTopic, "before-the-timeout") })
	t.Run("death", func(t *testing.T) {
		output := p.fail(t, mvn+"'*Runner#death'", "jocko exited with code 137", "Tests run: 2, Failures: 0, Errors: 2")
		if strings.Contains(output, "timed out after") {
			t.Errorf("the tests did not fail at once:\n%s", output)
		}
	})
	t.Run("package", func(t *testing.T) {
		p.pass(t, "mkdir lib; cp "+jars+" lib; rm lib/*-{sources,javadoc}.jar")
		p.pass(t, "for file in lib/*; do jar tf $file | grep THIRD_PARTY_NOTICES.txt; done")
		p.pass(t, `cp "$MAVEN_REPOSITORY"/com/grack/nanojson/*/*.jar lib`)
		// These have neither JUnit nor Spring, race to extract the binary, and forget to stop it.
		const java = "java -cp 'target/test-classes:lib/*' shop.Runner"
		p.pass(t, "seq 8 | JOCKO_CACHE_DIR=cache xargs -n 1 -P 8 "+java)
		p.fail(t, "JOCKO_CACHE_DIR=pom.xml "+java, "JOCKO_CACHE_DIR")
		p.fail(t, "rm -f lib/jocko-{linux,darwin}-*; "+java, "the artifact jocko-")
		p.pass(t, "JOCKO_BINARY=$(ls cache/*/*) "+java)
	})
	t.Run("killed runner", func(t *testing.T) {
		p.killRunner(t, mvn+"Runner#hang")
		p.killRunner(t, mvn+"Runner#hang -DforkCount=0")
	})
	t.Run("200 tests", func(t *testing.T) {
		p.pass(t, mvn+"Runner#many"+parallel+option+"mode.default=concurrent", "Tests run: 200,")
	})
	t.Run("Spring Boot 3", func(t *testing.T) {
		p.pass(t, `sed 's/>4.2.0</>3.5.16</; s/boot\(<.*>\)spring-boot-starter-kafka/kafka\1spring-kafka/' pom.xml >boot3.xml`)
		p.pass(t, "rm -r target; "+scopes+" -f boot3.xml", "v3.5.16", "Tests run: 15,")
	})
}

// isolateMaven selects a local repository without the kit, because Maven would prefer its copy of an earlier build.
func isolateMaven(t *testing.T) {
	cache, err := os.UserCacheDir()
	must(t, err)
	repository := filepath.Join(cache, "jocko", "maven")
	must(t, os.RemoveAll(filepath.Join(repository, "io/github/travisjeffery")))
	t.Setenv("MAVEN_OPTS", os.Getenv("MAVEN_OPTS")+" -XX:TieredStopAtLevel=1 -Dmaven.repo.local="+filepath.ToSlash(repository))
	t.Setenv("MAVEN_REPOSITORY", repository)
	t.Setenv("JOCKO_CACHE_DIR", t.TempDir())
}
