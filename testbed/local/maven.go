package local

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// mavenRelease is a pinned release of a server on Maven Central.
type mavenRelease struct {
	server      string     // its name, as in LOCKPROOF_REQUIRE
	title       string     // for messages
	version     string     // pinned
	size        string     // of the download, for messages
	java        int        // the minimum Java version
	jars        []mavenJar // direct dependencies
	sums        string     // all of its files, as written by sha256sum
	launcher    []byte     // the source of its Launcher class
	alternative string     // the alternative: "set X to a running Y"
}

// debianJava is the Java version of Debian 12, which runs all of these servers.
const debianJava = 17

// mavenJar names a file on Maven Central.
type mavenJar struct{ group, artifact, version string }

func (r mavenRelease) remedy() string {
	return fmt.Sprintf("%s (it needs a JDK %d or later and Maven), or %s", installCommand(r.server), r.java, r.alternative)
}

func (r mavenRelease) jdkRemedy() string {
	return fmt.Sprintf("install a JDK %d or later (Debian: apt-get install openjdk-%d-jdk-headless), or %s",
		r.java, max(r.java, debianJava), r.alternative)
}

func (r mavenRelease) missing(detail, remedy string) error {
	return &MissingError{r.server, detail, remedy}
}

func (r mavenRelease) fail(err error) error { return fmt.Errorf("servers: %s: %w", r.title, err) }

// dir returns the installation directory.
func (r mavenRelease) dir() (string, error) {
	return cacheDir(r.server, r.version)
}

// installation returns the directory of the release, or a *MissingError. An outdated launcher
// counts as missing, and so does a modified file, since it would be executed.
func (r mavenRelease) installation() (string, error) {
	dir, err := r.dir()
	if err != nil {
		return "", err
	}
	launcher, err := os.ReadFile(filepath.Join(dir, "Launcher.java"))
	if err != nil || !bytes.Equal(launcher, r.launcher) {
		return "", r.missing(r.title+" "+r.version+" is not installed", r.remedy())
	}
	if err := verifySums(dir, r.sums, r.compiled); err != nil {
		return "", r.missing(r.title+" "+r.version+" in "+dir+" was altered: "+err.Error(), r.remedy())
	}
	return dir, nil
}

// compiled reports whether a file belongs to the launcher rather than to the download.
func (r mavenRelease) compiled(name string) bool {
	return name == "Launcher.java" || strings.HasPrefix(name, "Launcher") && strings.HasSuffix(name, ".class")
}

// get downloads, verifies and compiles the release, and then renames it into place.
func (r mavenRelease) get(ctx context.Context, progress func(line string)) error {
	java, err := r.findJava()
	if err != nil {
		return err
	}
	if err := r.checkJava(ctx, java); err != nil {
		return err
	}
	dir, err := r.dir()
	if err != nil {
		return err
	}
	return staged(dir, func(work string) error { return r.download(ctx, java, work, dir, progress) })
}

// download prepares the release in the directory work, and renames it to dir.
func (r mavenRelease) download(ctx context.Context, java, work, dir string, progress func(string)) error {
	lib := filepath.Join(work, "lib")
	if err := r.fetch(ctx, work, lib, progress); err != nil {
		return err
	}
	progress("verifying checksums")
	if err := verifySums(lib, r.sums, noExtraFiles); err != nil {
		return fmt.Errorf("servers: %s %s: %w; delete it from Maven's local repository and try again", r.title, r.version, err)
	}
	progress("compiling the launcher")
	if err := r.compile(ctx, java, lib); err != nil {
		return err
	}
	return r.install(lib, dir)
}

// install renames the complete directory lib to dir.
func (r mavenRelease) install(lib, dir string) error {
	if err := os.Rename(lib, dir); err == nil {
		return nil
	}
	if _, err := r.installation(); err == nil {
		return nil // another process installed it first
	}
	// dir holds an outdated or modified installation.
	if err := os.Rename(dir, lib+"-old"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return r.fail(err)
	}
	if err := os.Rename(lib, dir); err != nil {
		return r.fail(err)
	}
	return nil
}

// javaProgram returns the java in JAVA_HOME, as Maven does, or in PATH, or "".
func javaProgram() string {
	if home := os.Getenv("JAVA_HOME"); home != "" {
		return firstProgram(filepath.Join(home, "bin", "java"), "java")
	}
	return firstProgram("java")
}

// findJava is javaProgram with an error for this release.
func (r mavenRelease) findJava() (string, error) {
	java := javaProgram()
	if java == "" {
		return "", r.missing(r.title+" runs on Java, and there is no java in PATH", r.jdkRemedy())
	}
	return java, nil
}

// source describes the release, or returns why it cannot be started.
func (r mavenRelease) source() (string, error) {
	if _, err := r.installation(); err != nil {
		return "", err
	}
	if _, err := r.findJava(); err != nil {
		return "", err
	}
	return r.title + " " + r.version + " as a child process", nil
}

// checkJava checks that java is recent enough.
func (r mavenRelease) checkJava(ctx context.Context, java string) error {
	out, err := exec.CommandContext(ctx, java, "-XshowSettings:properties", "-version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("servers: %s -version: %w\n%s", java, err, bytes.TrimSpace(out))
	}
	version := javaVersion(string(out))
	if version < r.java {
		return r.missing(fmt.Sprintf("%s needs Java %d, and %s is Java %d", r.title, r.java, java, version), r.jdkRemedy())
	}
	return nil
}

// javaVersion returns the major version in the output of java -XshowSettings:properties, or 0.
// Java 8 ("1.8") and older yield 1.
func javaVersion(settings string) int {
	for line := range strings.Lines(settings) {
		if _, value, found := strings.Cut(line, "java.specification.version = "); found {
			major, _, _ := strings.Cut(strings.TrimSpace(value), ".")
			version, _ := strconv.Atoi(major)
			return version
		}
	}
	return 0
}

// pom returns a Maven project that depends on the release.
func (r mavenRelease) pom() string {
	var b strings.Builder
	b.WriteString(`<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>lockproof</groupId>
  <artifactId>` + r.server + `</artifactId>
  <version>1</version>
  <dependencies>
`)
	for _, jar := range r.jars {
		fmt.Fprintf(&b, "    <dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n",
			jar.group, jar.artifact, jar.version)
	}
	b.WriteString("  </dependencies>\n</project>\n")
	return b.String()
}

// copyGoal is pinned, like the release.
const copyGoal = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"

// fetch runs Maven to copy the files to lib, with the user's mirrors, proxies and local
// repository.
func (r mavenRelease) fetch(ctx context.Context, work, lib string, progress func(string)) error {
	mvn, err := exec.LookPath("mvn")
	if err != nil {
		return r.missing(r.title+" is fetched with Maven, and there is no mvn in PATH",
			"install Maven (Debian: apt-get install maven), or "+r.alternative)
	}
	if err := os.WriteFile(filepath.Join(work, "pom.xml"), []byte(r.pom()), 0o644); err != nil {
		return r.fail(err)
	}
	progress("fetching " + r.title + " " + r.version + " (" + r.size + ") with Maven; this can take minutes")
	cmd := exec.Command(mvn, "-B", "-f", filepath.Join(work, "pom.xml"), copyGoal,
		"-DincludeScope=runtime", "-DoutputDirectory="+lib)
	cmd.Dir = work
	if err := runChild(ctx, cmd); err != nil {
		return fmt.Errorf("servers: Maven could not fetch %s %s: %w", r.title, r.version, err)
	}
	return nil
}

func noExtraFiles(string) bool { return false }

// verifySums checks that dir holds the files in sums, which is in the format of sha256sum, and
// no others except those that allowExtra accepts.
func verifySums(dir, sums string, allowExtra func(name string) bool) error {
	wanted := make(map[string]string)
	for line := range strings.Lines(sums) {
		sum, name, ok := strings.Cut(strings.TrimSpace(line), "  ")
		if !ok {
			return fmt.Errorf("malformed checksum line %q", line)
		}
		wanted[name] = sum
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		sum, known := wanted[entry.Name()]
		if !known && allowExtra(entry.Name()) {
			continue
		}
		if !known {
			return fmt.Errorf("%s is not in the list of checksums", entry.Name())
		}
		got, err := fileSum(filepath.Join(dir, entry.Name()))
		if err != nil {
			return err
		}
		if got != sum {
			return fmt.Errorf("%s has SHA-256 %s, want %s", entry.Name(), got, sum)
		}
		delete(wanted, entry.Name())
	}
	if missing := slices.Sorted(maps.Keys(wanted)); len(missing) > 0 {
		return fmt.Errorf("%d files are missing, such as %s", len(missing), missing[0])
	}
	return nil
}

func fileSum(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// compile writes the launcher's source to lib and compiles it with the JDK's compiler module.
func (r mavenRelease) compile(ctx context.Context, java, lib string) error {
	jars, err := filepath.Glob(filepath.Join(lib, "*.jar"))
	if err != nil {
		return r.fail(err)
	}
	slices.Sort(jars)
	source := filepath.Join(lib, "Launcher.java")
	if err := os.WriteFile(source, r.launcher, 0o644); err != nil {
		return r.fail(err)
	}
	out, err := exec.CommandContext(ctx, java, "-m", "jdk.compiler/com.sun.tools.javac.Main",
		"-cp", strings.Join(jars, string(os.PathListSeparator)), "-d", lib, source).CombinedOutput()
	switch {
	case err != nil && bytes.Contains(out, []byte("jdk.compiler not found")):
		return r.missing(java+" is a JRE, without a compiler", r.jdkRemedy())
	case err != nil:
		return fmt.Errorf("servers: compiling the launcher of %s: %w\n%s", r.title, err, bytes.TrimSpace(out))
	}
	return nil
}
