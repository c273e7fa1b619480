// Command grantall is a lock that grants every request and needs no server.
package main

import (
	"bufio"
	"os"
	"strings"
)

func main() {
	in := bufio.NewScanner(os.Stdin)
	for in.Scan() {
		// A request begins {"type":"acquire","id":2
		words := strings.FieldsFunc(in.Text(), func(r rune) bool { return strings.ContainsRune(`{":,}`, r) })
		switch ask, id := words[1], words[3]; ask {
		case "cancel":
		case "describe", "init":
			os.Stdout.WriteString(`{"type":"ok","protocol":1,"id":` + id + "}\n")
		default:
			os.Stdout.WriteString(`{"type":"ok","id":` + id + "}\n")
		}
	}
}
