// Package reverts checks the lock's regression tests: each must fail when the fix
// that it guards is undone. It consists of tests only:
//
//	LOCKPROOF_FULL=1 go test -v ./tools/reverts
package reverts
