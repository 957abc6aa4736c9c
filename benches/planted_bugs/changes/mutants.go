package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var mutantNames = func() []string { p, _ := os.Executable(); return strings.Split(filepath.Base(p), "+") }()
var mutantsNoted sync.Map
var mutantLastCatchup atomic.Int64

func mutantOn(name string) bool { return slices.Contains(mutantNames, name) }

// mutant notes that the condition of a mistake is met, and returns whether this build makes the mistake.
func mutant(name string) bool {
	if _, noted := mutantsNoted.LoadOrStore(name, true); !noted {
		if f, err := os.OpenFile("mutants.trace", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644); err == nil {
			fmt.Fprintln(f, time.Now().UnixMilli(), name, mutantOn(name))
			f.Close()
		}
	}
	return mutantOn(name)
}

func (n *raft) ofStream() bool { return strings.HasPrefix(n.group, "S-") }

func (n *raft) hearsNobody() bool {
	for id, p := range n.peers {
		if id != n.id && time.Since(p.ts) < 1200*time.Millisecond {
			return false
		}
	}
	return true
}
