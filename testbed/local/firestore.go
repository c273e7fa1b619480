package local

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/internal/tempdir"
)

const (
	firestoreMain      = "com.google.cloud.datastore.emulator.firestore.CloudFirestore"
	firestoreComponent = "cloud-firestore-emulator"
	firestoreOtherwise = ", or set " + FirestoreVariable + " to a running emulator"
	firestoreRemedy    = "run `gcloud components install cloud-firestore-emulator` " +
		"(Debian: apt-get install google-cloud-cli-firestore-emulator)" + firestoreOtherwise
	firestoreJava = "install Java 17 or later (Debian: apt-get install openjdk-17-jre-headless)" + firestoreOtherwise
)

// Only gcloud can install the Cloud SDK's emulator.
var firestoreKind = Kind{
	Name: "firestore", Variable: FirestoreVariable, Docker: true, Volatile: true, Optional: true, Start: StartFirestore,
	Find: func(context.Context) (string, error) {
		install, _, err := firestoreProgram()
		return "the Cloud SDK's emulator " + install.version + " as a child process", err
	},
}

// StartFirestore starts the emulator of the Cloud SDK, in CLOUDSDK_ROOT_DIR or next to gcloud.
func StartFirestore(ctx context.Context) (*Process, error) {
	install, java, err := firestoreProgram()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("firestore")
	if err != nil {
		return nil, err
	}
	p := &Process{
		name: "the Firestore emulator", dir: dir, quit: os.Kill,
		// With the launcher script as the child, only the script would be killed.
		command: func(port int) (*exec.Cmd, error) {
			return javaCommand(java, dir, "-Duser.language=en", "-cp", install.jar, firestoreMain,
				"start", "--host=127.0.0.1", "--port="+strconv.Itoa(port)), nil
		},
		ping: func(ctx context.Context, address string, c *childProcess) (string, error) {
			if !c.out.Contains("now running") {
				return "", errNotListening
			}
			return strings.TrimSpace("Firestore emulator " + install.version), PingFirestore(ctx, address)
		},
	}
	return p.started(ctx)
}

// PingFirestore returns nil if a Firestore emulator responds at address.
func PingFirestore(ctx context.Context, address string) error {
	body, err := httpRequest{url: "http://" + address}.send(ctx)
	if err == nil && strings.TrimSpace(string(body)) != "Ok" {
		err = fmt.Errorf("not a Firestore emulator: GET / returned %.100q", body)
	}
	return err
}

// firestoreProgram returns the emulator and the path of java, or a *MissingError.
func firestoreProgram() (install firestoreInstall, java string, err error) {
	if install, err = firestoreInstallation(); err != nil {
		return install, "", err
	}
	java = javaProgram()
	if java == "" {
		return install, "", &MissingError{"firestore", "the emulator runs on Java, and there is no java in PATH", firestoreJava}
	}
	return install, java, nil
}

// firestoreInstall is an emulator in a Cloud SDK. Its version may be unknown.
type firestoreInstall struct{ jar, version string }

// firestoreInstallation finds the emulator, or returns a *MissingError.
func firestoreInstallation() (firestoreInstall, error) {
	root := os.Getenv("CLOUDSDK_ROOT_DIR")
	if root == "" {
		gcloud, err := exec.LookPath("gcloud")
		if err == nil {
			gcloud, err = filepath.EvalSymlinks(gcloud)
		}
		if err != nil {
			return firestoreInstall{}, &MissingError{"firestore", "there is no gcloud in PATH, and CLOUDSDK_ROOT_DIR is not set", firestoreRemedy}
		}
		root = filepath.Dir(filepath.Dir(gcloud))
	}
	jar := filepath.Join(root, "platform", firestoreComponent, firestoreComponent+".jar")
	if info, err := os.Stat(jar); err != nil || !info.Mode().IsRegular() {
		return firestoreInstall{}, &MissingError{"firestore", "the Cloud SDK in " + root + " has no Firestore emulator", firestoreRemedy}
	}
	return firestoreInstall{jar: jar, version: firestoreVersion(root)}, nil
}

// firestoreVersion returns the emulator's version from the SDK's component snapshot, or "".
func firestoreVersion(root string) string {
	text, err := os.ReadFile(filepath.Join(root, ".install", firestoreComponent+".snapshot.json"))
	if err != nil {
		return ""
	}
	var snapshot struct {
		Components []struct {
			ID      string `json:"id"`
			Version struct {
				String string `json:"version_string"`
			} `json:"version"`
		} `json:"components"`
	}
	if json.Unmarshal(text, &snapshot) != nil {
		return ""
	}
	for _, c := range snapshot.Components {
		if c.ID == firestoreComponent {
			return c.Version.String
		}
	}
	return ""
}
