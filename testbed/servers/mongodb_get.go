//go:build !lite

package servers

import (
	"context"
	"os/exec"

	"github.com/lockproof/lockproof/backends/connect"
)

// MongoDBVersion is the release that GetMongoDB installs.
const MongoDBVersion = "8.0.23"

var mongoDBPackage = condaPackage{server: "mongodb", title: "MongoDB", version: MongoDBVersion, program: "mongod", size: "100 MB"}

// mongoDBPlaces are where packages put mongod that do not put it into PATH: Homebrew, and
// MongoDB's own for Windows.
var mongoDBPlaces = []string{
	"/opt/homebrew/opt/mongodb-community*/bin/mongod", "/usr/local/opt/mongodb-community*/bin/mongod",
	"C:/Program Files/MongoDB/Server/*/bin/mongod.exe",
}

// mongoDBProgram returns the mongod that is installed, or a *MissingError.
func mongoDBProgram() (string, error) {
	if program, err := exec.LookPath("mongod"); err == nil {
		return program, nil
	}
	if program := newestRelease(mongoDBPlaces); program != "" {
		return program, nil
	}
	return mongoDBPackage.find("no mongod in PATH or where packages put it",
		"install MongoDB (https://www.mongodb.com/docs/manual/installation), or set "+connect.MongoDBVariable+" to a running one")
}

// GetMongoDB installs MongoDB from conda-forge into the user's cache directory, with the
// micromamba, mamba or conda in PATH. It does nothing if there is a mongod. progress, which
// may be nil, is told of each step, one line at a time.
//
// If none of these programs is there, the error is a *MissingError. An interrupted or
// failed installation leaves nothing that counts as one.
func GetMongoDB(ctx context.Context, progress func(line string)) error {
	return mongoDBPackage.get(ctx, progress, mongoDBProgram)
}
