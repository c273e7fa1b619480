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
	firestoreJar       = "platform/" + firestoreComponent + "/" + firestoreComponent + ".jar"
	firestoreOtherwise = ", or set " + FirestoreVariable + " to a running emulator"
	firestoreRemedy    = "run `gcloud components install cloud-firestore-emulator` " +
		"(Debian: apt-get install google-cloud-cli-firestore-emulator)" + firestoreOtherwise
	firestoreJava = "install Java 25 or later" + firestoreOtherwise
)

// Only gcloud can install the Cloud SDK's emulator.
var firestoreKind = Kind{
	Name: "firestore", Variable: FirestoreVariable, Docker: true, Volatile: true, Optional: true, locate: findCloudSDK, prepare: prepareFirestore,
}

// prepareFirestore returns the emulator of the Cloud SDK, in CLOUDSDK_ROOT_DIR or next to gcloud.
func prepareFirestore(_ context.Context, root string, dir *tempdir.Dir) (*Process, error) {
	return &Process{
		name: "the Firestore emulator", quit: os.Kill,
		confined: true, // a client can ask for an export to any directory
		// With the launcher script as the child, only the script would be killed.
		command: func(port int) (*exec.Cmd, error) {
			return javaCommand(dir, "-Duser.language=en", "-cp", filepath.Join(root, firestoreJar), firestoreMain,
				"start", "--host=127.0.0.1", "--port="+strconv.Itoa(port)), nil
		},
		ping: func(ctx context.Context, address string, c *childProcess) (string, error) {
			if !c.out.Contains("now running") {
				return "", errNotListening
			}
			return strings.TrimSpace("Firestore emulator " + firestoreVersion(root)), PingFirestore(ctx, address)
		},
	}, nil
}

// PingFirestore returns nil if a Firestore emulator responds at address.
func PingFirestore(ctx context.Context, address string) error {
	body, err := httpRequest{url: "http://" + address}.send(ctx)
	if err == nil && strings.TrimSpace(string(body)) != "Ok" {
		err = fmt.Errorf("not a Firestore emulator: GET / returned %.100q", body)
	}
	return err
}

// findCloudSDK returns the root of a Cloud SDK that can run the emulator, or a *MissingError.
func findCloudSDK() (string, error) {
	root := os.Getenv("CLOUDSDK_ROOT_DIR")
	if root == "" {
		gcloud, err := exec.LookPath("gcloud")
		if err == nil {
			gcloud, err = filepath.EvalSymlinks(gcloud)
		}
		if err != nil {
			return "", &MissingError{"firestore", "there is no gcloud in PATH, and CLOUDSDK_ROOT_DIR is not set", firestoreRemedy}
		}
		root = filepath.Dir(filepath.Dir(gcloud))
	}
	if info, err := os.Stat(filepath.Join(root, firestoreJar)); err != nil || !info.Mode().IsRegular() {
		return "", &MissingError{"firestore", "the Cloud SDK in " + root + " has no Firestore emulator", firestoreRemedy}
	}
	if javaProgram() == "" {
		return "", &MissingError{"firestore", "the emulator runs on Java, and there is no java in PATH", firestoreJava}
	}
	return root, nil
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
