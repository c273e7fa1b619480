//go:build linux

package main

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"
)

var (
	// storyLine matches a line of a story, which begins with the time of its event.
	storyLine = regexp.MustCompile(`^ +\d+\.\d+s  `)
	// lesserLabel matches the label in the title of a finding that is no violation.
	lesserLabel = regexp.MustCompile(`\((warning|limitation|undecided)\)`)
)

// A transcript logs the output of locksim with the time of each line, and notes when the first story of a
// violation begins.
type transcript struct {
	started time.Time
	log     io.Writer
	atStory func() // if set, is called when the first story begins

	mu         sync.Mutex
	firstStory time.Duration // 0 until there is one
}

// stream returns a writer for standard output or standard error.
func (t *transcript) stream() io.Writer { return &stream{transcript: t} }

type stream struct {
	*transcript
	partial string // the beginning of the next line
	// paragraph has the lines since the last one that was not indented. Before a story, these are the title of
	// its finding, which may have been wrapped.
	paragraph string
}

func (s *stream) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Since(s.started)
	s.partial += string(p)
	for {
		line, rest, complete := strings.Cut(s.partial, "\n")
		if !complete {
			return len(p), nil
		}
		s.partial = rest
		fmt.Fprintf(s.log, "%7.2f  %s\n", at.Seconds(), line)
		if !strings.HasPrefix(line, " ") {
			s.paragraph = ""
		}
		if s.firstStory == 0 && storyLine.MatchString(line) && !lesserLabel.MatchString(s.paragraph) {
			s.firstStory = at
			if s.atStory != nil {
				s.atStory()
			}
		}
		s.paragraph += line
	}
}
