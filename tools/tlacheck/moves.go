package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A move is a step of a counterexample, as printed by docs/spec/Told.tla. Clients are
// named a, b, and so on.
type move struct {
	What   string // a mode in which the lock is asked for, write, learn, downgrade, release or tick
	Client string
	// Holders and Queue are the clients in the record after a write. Holders is sorted.
	Holders string
	Queue   string
}

var (
	told  = regexp.MustCompile(`/\\ told = [^/:]*`)
	words = regexp.MustCompile(`<<"(\w+)"(?:, (\w))?(?:, \{(.*?)\}, <<(.*?)>>)?>>`)
)

// parseMoves returns the moves in what TLC printed.
func parseMoves(out string) (moves []move) {
	for _, state := range told.FindAllString(out, -1) {
		for _, w := range words.FindAllStringSubmatch(state, -1) {
			moves = append(moves, move{w[1], w[2], sorted(letters(w[3])), letters(w[4])})
		}
	}
	return moves
}

func letters(list string) string { return strings.NewReplacer(",", "", " ", "").Replace(list) }

func sorted(clients string) string { return string(slices.Sorted(slices.Values([]byte(clients)))) }

// owners returns the clients of entries, in order. The name of an owner begins with its client.
func owners(entries []entry) string {
	var all []byte
	for _, e := range entries {
		all = append(all, e.Owner[0])
	}
	return string(all)
}

// formatMoves returns moves as one line for people.
func formatMoves(moves []move) string {
	return list(moves, func(m move) string {
		if m.What == "write" {
			return fmt.Sprintf("%s write (%s)", m.Client, strings.TrimSuffix(m.Holders+"; "+m.Queue, "; "))
		}
		return strings.TrimSpace(m.Client + " " + m.What)
	})
}
