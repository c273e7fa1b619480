package races

import (
	"cmp"
	"embed"

	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/subjects/models"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// files has a race file for each name in All.
//
//go:embed files
var files embed.FS

// All returns the known races. There is one for each distinct way in which a lock fails.
func All() []Race {
	all := []Race{
		{Name: "nats-get-put", Subject: models.NATSLock(), Server: "nats", Correction: &Correction{models.NATSLockCorrected(),
			"The write is now conditional: in NATS, Create, or Update with the revision that was read. " +
				"The store refuses the second write, so A waits for its turn. Other bugs of the protocol remain."}},
		{Name: "natslock-unanswered-put", Subject: models.NATSLock()},
		{Name: "natslock-expired-record", Subject: models.NATSLock(), Symptom: verdict.StaleRenewal},
		{Name: "natslock-late-release", Subject: models.NATSLock(), Correction: &Correction{models.NATSLockCorrected(),
			"The delete now names the revision that was read. The store refuses it, so B keeps the lock. " +
				"Other bugs of the protocol remain."}},
		{Name: "doclock-old-release", Subject: models.DocLock()},
		{Name: "doclock-blind-write", Subject: models.DocLock()},
		{Name: "doclock-clock-ahead", Subject: models.DocLock()},
		{Name: "doclock-same-id", Subject: models.DocLockReused()},
		{Name: "dynamolock-suspend", Subject: models.DynamoLock()},
		{Name: "lockgate-clock-ahead", Subject: models.LockGate2020()},
		// The overlap itself is only a limitation, because the lock promises no deadline.
		{Name: "lockgate-cut-off", Subject: models.LockGate2020(), Symptom: verdict.ToldLate},
		{Name: "lockgate-reader-joins-writer", Subject: models.LockGate()},
	}
	for i := range all {
		r := &all[i]
		r.Symptom = cmp.Or(r.Symptom, verdict.TwoHolders)
		text, err := files.ReadFile("files/" + r.Name + racefile.Extension)
		if err == nil {
			r.File, err = racefile.Parse(text)
		}
		if err != nil {
			panic("the known race " + r.Name + ": " + err.Error())
		}
	}
	return all
}
