// Command talk uses package net as any program does. With an address it asks there, and without one it
// answers on port 80.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) == 1 {
		fmt.Println(http.ListenAndServe(":80", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "hello, %s", r.URL.Path[1:])
		})))
		return
	}
	r, err := http.Get("http://" + os.Args[1] + "/you")
	if err != nil {
		fmt.Println(err)
		return
	}
	answer, err := io.ReadAll(r.Body)
	fmt.Println(string(answer), err)

	_, err = net.Dial("tcp", os.Args[1]+":81")
	fmt.Println("refused:", errors.Is(err, syscall.ECONNREFUSED))
	_, err = net.Dial("tcp", "nobody:80")
	var unknown *net.DNSError
	fmt.Println("unknown:", errors.As(err, &unknown) && unknown.IsNotFound)
	inside()

	time.Sleep(time.Minute) // then it is cut off
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	from := time.Now()
	_, err = new(net.Dialer).DialContext(ctx, "tcp", os.Args[1]+":80")
	fmt.Println("silent:", errors.Is(err, context.DeadlineExceeded) || os.IsTimeout(err), time.Since(from).Round(100*time.Millisecond))
}

// inside connects this program to itself.
func inside() {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fmt.Println(err)
		return
	}
	go func() {
		if c, err := l.Accept(); err == nil {
			_ = c.Close()
		}
	}()
	c, err := net.Dial("tcp", l.Addr().String())
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	fmt.Println("inside:", errors.Is(err, io.EOF))
}
