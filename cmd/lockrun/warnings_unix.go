//go:build unix

package main

import (
	"context"
	"log/slog"
	"sync"
)

// warnings is a [slog.Handler] for the warnings of a store. It holds them back until show
// is called.
type warnings struct {
	off  bool
	logf func(format string, args ...any)

	mu       sync.Mutex
	showing  bool
	messages []string // that are held back
}

func (w *warnings) Enabled(_ context.Context, level slog.Level) bool {
	return !w.off && level >= slog.LevelWarn
}

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages = append(w.messages, r.Message)
	if w.showing {
		w.flush()
	}
	return nil
}

func (w *warnings) WithAttrs([]slog.Attr) slog.Handler { return w }
func (w *warnings) WithGroup(string) slog.Handler      { return w }

// show prints the warnings so far, and all later ones as they occur.
func (w *warnings) show() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.showing = true
	w.flush()
}

// flush prints the messages. The caller must hold w.mu.
func (w *warnings) flush() {
	for _, message := range w.messages {
		w.logf("warning: %s (--no-warnings hides this)", message)
	}
	w.messages = nil
}
