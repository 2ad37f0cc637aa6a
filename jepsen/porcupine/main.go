// porcupine HISTORY is a second checker for the `register`, `append` and `bank` histories, built on a
// third-party search. Exit codes match holdfast-check's: 0 linearizable, 1 not, 2 unreadable, 3 inconclusive.
package main

import (
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeMax = 2 * time.Minute

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: porcupine HISTORY")
		os.Exit(2)
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	all, err := historyRead(file)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	switch porcupine.CheckOperationsTimeout(model, all, timeMax) {
	case porcupine.Ok:
		fmt.Printf("%d operations, linearizable according to Porcupine\n", len(all))
	case porcupine.Illegal:
		fmt.Printf("%d operations, not linearizable according to Porcupine\n", len(all))
		os.Exit(1)
	case porcupine.Unknown:
		fmt.Printf("%d operations, Porcupine timed out after %v\n", len(all), timeMax)
		os.Exit(3)
	}
}
