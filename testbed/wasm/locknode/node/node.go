// Package node is the part that the programs of the reference lock have in common.
package node

import (
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
)

// Run serves the reference lock on the store that connect opens for each client.
func Run[S subjects.RawStore](connect func(guest.Env) (S, error)) {
	s := reference.Subject()
	s.New = func(env guest.Env) (guest.Locker, error) {
		store, err := connect(env)
		if err != nil {
			return nil, err
		}
		env.Store = store
		return reference.Subject().New(env)
	}
	guest.Run(s)
}
