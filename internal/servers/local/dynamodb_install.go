package local

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// DynamoDBVersion is the pinned release of com.amazonaws:DynamoDBLocal on Maven Central.
const DynamoDBVersion = "2.6.1"

const (
	dynamoDBRelease = "DynamoDB Local " + DynamoDBVersion
	// dynamoDBJava is the minimum Java version.
	dynamoDBJava = 25
	// copyGoal is pinned, like the release.
	copyGoal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
)

// dynamoDBProject is a Maven project that depends on the release.
const dynamoDBProject = `<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>lockproof</groupId>
  <artifactId>dynamodb</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>com.amazonaws</groupId>
      <artifactId>DynamoDBLocal</artifactId>
      <version>` + DynamoDBVersion + `</version>
    </dependency>
  </dependencies>
</project>
`

// dynamoDBSums is the sha256sum output for the release's jar, dependencies and native
// libraries.
//
//go:embed dynamodblocal/SHA256SUMS
var dynamoDBSums string

//go:embed dynamodblocal/Launcher.java
var dynamoDBLauncher []byte

func dynamoDBMissing(detail, remedy string) error {
	return &MissingError{"dynamodb", detail, remedy + ", or set " + DynamoDBVariable + " to a running DynamoDB"}
}

func missingJDK(detail string) error {
	const remedy = "install a JDK %d or later (Debian: apt-get install openjdk-%[1]d-jdk-headless)"
	return dynamoDBMissing(detail, fmt.Sprintf(remedy, dynamoDBJava))
}

var errNoJava = missingJDK("DynamoDB Local runs on Java, and there is no java in PATH")

// findDynamoDB returns the directory of the release, or a *MissingError if that or Java is missing.
func findDynamoDB() (string, error) {
	dir, err := dynamoDBInstallation()
	if err == nil && javaProgram() == "" {
		err = errNoJava
	}
	return dir, err
}

// dynamoDBInstallation returns the directory of the release, or a *MissingError. An outdated launcher
// counts as missing, and so does a modified file, since it would be executed.
func dynamoDBInstallation() (string, error) {
	dir, err := cacheDir("dynamodb", DynamoDBVersion)
	if err != nil {
		return "", err
	}
	remedy := fmt.Sprintf("%s (it needs a JDK %d or later and Maven)", installCommand("dynamodb"), dynamoDBJava)
	launcher, err := os.ReadFile(filepath.Join(dir, "Launcher.java"))
	if err != nil || !bytes.Equal(launcher, dynamoDBLauncher) {
		return "", dynamoDBMissing(dynamoDBRelease+" is not installed", remedy)
	}
	if err := verifySums(dir, dynamoDBSums, isLauncher); err != nil {
		return "", dynamoDBMissing(dynamoDBRelease+" in "+dir+" was altered: "+err.Error(), remedy)
	}
	return dir, nil
}

// isLauncher reports whether a file belongs to the launcher rather than to the download.
func isLauncher(name string) bool {
	return name == "Launcher.java" || strings.HasPrefix(name, "Launcher") && strings.HasSuffix(name, ".class")
}

// installDynamoDB downloads DynamoDB Local with Maven to the user's cache, verifies the checksums
// and compiles the launcher, unless it is already installed. A missing java, compiler or mvn
// is a *MissingError. A failed download leaves nothing installed.
func installDynamoDB(ctx context.Context, progress func(line string)) error {
	if _, err := dynamoDBInstallation(); err == nil {
		return nil
	}
	if err := dynamoDBPlatform(runtime.GOOS, runtime.GOARCH); err != nil {
		return err
	}
	java := javaProgram()
	if err := checkJava(ctx, java); err != nil {
		return err
	}
	dir, err := cacheDir("dynamodb", DynamoDBVersion)
	if err != nil {
		return err
	}
	err = staged(dir, dynamoDBInstallation, func(work, lib string) error {
		if err := fetchDynamoDB(ctx, work, lib, progress); err != nil {
			return err
		}
		progress("compiling the launcher")
		return compileLauncher(ctx, java, lib)
	})
	if err != nil && !IsMissing(err) {
		return fmt.Errorf("servers: %s: %w", dynamoDBRelease, err)
	}
	return err
}

// dynamoDBPlatform returns a *MissingError if the release has no native library for the
// platform.
func dynamoDBPlatform(goos, goarch string) error {
	switch goos + "/" + goarch {
	case "linux/amd64", "linux/386", "darwin/amd64", "windows/amd64", "windows/386":
		return nil
	}
	return &MissingError{"dynamodb",
		"DynamoDB Local from Maven Central has no native library for " + goos + "/" + goarch,
		"start the image amazon/dynamodb-local and set " + DynamoDBVariable + "=http://127.0.0.1:8000"}
}

// javaProgram returns the java in JAVA_HOME, as Maven does, or in PATH, or "".
func javaProgram() string {
	if home := os.Getenv("JAVA_HOME"); home != "" {
		return firstProgram(filepath.Join(home, "bin", "java"), "java")
	}
	return firstProgram("java")
}

// checkJava checks that java, a result of javaProgram, is recent enough.
func checkJava(ctx context.Context, java string) error {
	if java == "" {
		return errNoJava
	}
	out, err := exec.CommandContext(ctx, java, "-XshowSettings:properties", "-version").CombinedOutput()
	if err != nil {
		return fmt.Errorf("servers: %s -version: %w\n%s", java, err, bytes.TrimSpace(out))
	}
	if version := javaVersion(string(out)); version < dynamoDBJava {
		return missingJDK(fmt.Sprintf("DynamoDB Local needs Java %d, and %s is Java %d", dynamoDBJava, java, version))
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

// fetchDynamoDB runs Maven to copy the files to lib, with the user's mirrors, proxies and local
// repository, and verifies them.
func fetchDynamoDB(ctx context.Context, work, lib string, progress func(string)) error {
	mvn, err := exec.LookPath("mvn")
	if err != nil {
		return dynamoDBMissing("DynamoDB Local is fetched with Maven, and there is no mvn in PATH",
			"install Maven (Debian: apt-get install maven)")
	}
	project := filepath.Join(work, "pom.xml")
	if err := os.WriteFile(project, []byte(dynamoDBProject), 0o644); err != nil {
		return err
	}
	progress("fetching " + dynamoDBRelease + " (50 MB) with Maven; this can take minutes")
	cmd := exec.Command(mvn, "-B", "-f", project, copyGoal, "-DincludeScope=runtime", "-DoutputDirectory="+lib)
	cmd.Dir = work
	if err := runChild(ctx, cmd); err != nil {
		return fmt.Errorf("fetching it with Maven: %w", err)
	}
	progress("verifying checksums")
	if err := verifySums(lib, dynamoDBSums, noExtraFiles); err != nil {
		return fmt.Errorf("%w; delete it from Maven's local repository and try again", err)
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
		if err := checkSum(filepath.Join(dir, entry.Name()), sum); err != nil {
			return err
		}
		delete(wanted, entry.Name())
	}
	if missing := slices.Sorted(maps.Keys(wanted)); len(missing) > 0 {
		return fmt.Errorf("%d files are missing, such as %s", len(missing), missing[0])
	}
	return nil
}

// compileLauncher writes the launcher's source to lib and compiles it with the JDK's compiler module.
func compileLauncher(ctx context.Context, java, lib string) error {
	jars, err := filepath.Glob(filepath.Join(lib, "*.jar"))
	if err != nil {
		return err
	}
	source := filepath.Join(lib, "Launcher.java")
	if err := os.WriteFile(source, dynamoDBLauncher, 0o644); err != nil {
		return err
	}
	out, err := exec.CommandContext(ctx, java, "-m", "jdk.compiler/com.sun.tools.javac.Main",
		"-cp", strings.Join(jars, string(os.PathListSeparator)), "-d", lib, source).CombinedOutput()
	switch {
	case err != nil && bytes.Contains(out, []byte("jdk.compiler not found")):
		return missingJDK(java + " is a JRE, without a compiler")
	case err != nil:
		return fmt.Errorf("compiling the launcher: %w\n%s", err, bytes.TrimSpace(out))
	}
	return nil
}
