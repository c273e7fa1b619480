// Command guest is the program of the tests. Its first argument says what it does.
package main

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/sim/wasi/network"
)

func main() {
	what, ok := commands[os.Args[1]]
	if !ok {
		fmt.Fprintln(os.Stderr, "unknown command", os.Args[1])
		os.Exit(2)
	}
	what()
}

var commands = map[string]func(){
	"clock": func() {
		for range 3 {
			from, wall := time.Now(), time.Now().Round(0)
			time.Sleep(time.Second)
			fmt.Println(time.Since(from).Round(time.Millisecond), time.Now().Round(0).Sub(wall).Round(time.Millisecond))
		}
	},
	"echo": func() {
		lines := bufio.NewScanner(os.Stdin)
		go func() { // goroutines keep running while another one reads
			for range time.Tick(time.Second) {
				fmt.Println("tick")
			}
		}()
		for lines.Scan() {
			fmt.Println("echo", lines.Text())
		}
	},
	"disorder": func() {
		// What a program leaves to chance: the order of a map, a select, random numbers.
		m := map[int]int{}
		for i := range 20 {
			m[i] = i
		}
		for k := range m {
			fmt.Print(k, " ")
		}
		a, b := make(chan int, 20), make(chan int, 20)
		for i := range 20 {
			a <- i
			b <- i
		}
		for range 20 {
			select {
			case <-a:
				fmt.Print("a")
			case <-b:
				fmt.Print("b")
			}
		}
		fmt.Println(rand.Text())
	},
	"signals": func() {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
		defer stop()
		for range 20 {
			select {
			case <-time.After(100 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		fmt.Println("done")
	},
	"deaf": func() {
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
		line, err := bufio.NewReader(os.Stdin).ReadString('\n')
		fmt.Print("heard ", line, err)
	},
	"busy": func() {
		for from := time.Now(); time.Since(from) < 10*time.Millisecond; {
		}
		fmt.Println("done")
	},
	"exit":  func() { os.Exit(3) },
	"panic": func() { panic("on purpose") },
	"spin-clock": func() {
		for from := time.Now(); time.Since(from) < time.Hour; {
		}
	},
	"spin": func() {
		for i := uint64(1); i != 0; i += 2 {
		}
	},
	"allocate": func() {
		for all := [][]byte{}; ; {
			all = append(all, make([]byte, 16<<20))
			runtime.KeepAlive(all)
		}
	},
	"files":  files,
	"listen": listen,
	"dial":   dial,
	"redial": redial,
}

// files writes two files and prints what it found before: one is synced with its directory, the
// other is not.
func files() {
	must(os.MkdirAll("/data/kept/gone/below", 0o700))
	must(os.RemoveAll("/data/kept/gone")) // with paths that are relative to a directory
	must(filepath.WalkDir("/data/kept", func(path string, f fs.DirEntry, err error) error {
		must(err)
		info, err := f.Info()
		must(err)
		fmt.Println(f.Name(), info.Size())
		return nil
	}))
	f, err := os.Create("/data/kept/synced")
	must(err)
	_, err = f.WriteString("one")
	must(err)
	must(f.Sync())
	_, err = f.WriteString(" two")
	must(err)
	for _, name := range []string{"/data/kept", "/data", "/"} {
		dir, err := os.Open(name)
		must(err)
		must(dir.Sync())
	}
	must(os.WriteFile("/data/kept/unsynced", []byte("one"), 0o600))
	must(os.Rename("/data/kept/unsynced", "/data/kept/renamed"))
	_, err = os.ReadFile("/data/kept/unsynced")
	fmt.Println(errors.Is(err, fs.ErrNotExist))
	for {
		time.Sleep(time.Hour)
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func open(name string) *os.File {
	fd, err := syscall.Open(name, syscall.O_RDWR, 0)
	must(err)
	must(syscall.SetNonblock(fd, true))
	return os.NewFile(uintptr(fd), name)
}

func listen() {
	l, err := net.FileListener(open("/dev/listen/80"))
	must(err)
	for {
		c, err := l.Accept()
		must(err)
		go func() {
			_, err := io.Copy(c, c)
			fmt.Println("served", err)
			c.Close()
		}()
	}
}

func dial() {
	c, err := net.FileConn(open("/dev/tcp/server/80"))
	must(err)
	reply := make([]byte, 5)
	for range 100 {
		must(c.SetDeadline(time.Now().Add(3 * time.Second)))
		if _, err := c.Write([]byte("hello")); err != nil {
			fmt.Println("write", err)
			return
		}
		if _, err := io.ReadFull(c, reply); err != nil {
			fmt.Println("read", err)
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Println("done")
	must(c.Close())
}

// redial closes a connection while another one is made, and that one while a goroutine reads from
// it.
func redial() {
	connect := func() net.Conn {
		c, err := network.Dial(context.Background(), "tcp", "server:80")
		must(err)
		return c
	}
	first, made := connect(), make(chan net.Conn)
	go func() { made <- connect() }()
	time.Sleep(10 * time.Microsecond)
	must(first.Close())
	second := <-made
	third := connect()
	go func() { _, _ = io.Copy(io.Discard, second) }()
	time.Sleep(time.Millisecond)
	must(second.Close())
	must(connect().Close())
	time.Sleep(time.Second)
	must(third.Close())
	fmt.Println("done")
}
