// Command franz-go is a client driver for franz-go. See docs/client-protocol.md.
package main

import (
	"encoding/json"
	"io"
	"log"
	"os"
	"runtime/debug"
	"sync"
)

type object = map[string]any

type partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

type request struct {
	ID, Client    uint64
	Op, Topic     string
	Partition     int32
	Key, Value    *string
	Headers       [][2]*string
	Timestamp     int64
	Config        map[string]string
	Partitions    []partition
	Topics        []string
	FromBeginning bool `json:"from_beginning"`
	TimeoutMs     int  `json:"timeout_ms"`
	MaxRecords    int  `json:"max_records"`
}

var stdoutLock sync.Mutex

// respond reports every error as indeterminate, which is always safe.
func (r request) respond(fields object, err error) {
	fields["type"] = "ok"
	if err != nil {
		fields = object{"type": "info", "error": err.Error()}
	}
	fields["id"] = r.ID
	stdoutLock.Lock()
	defer stdoutLock.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(fields); err != nil {
		log.Fatal(err)
	}
}

// A client is a producer or a consumer. Its handle method must not block.
type client interface{ handle(request) }

func libraryVersion() string {
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, module := range build.Deps {
			if module.Path == "github.com/twmb/franz-go" {
				return module.Version
			}
		}
	}
	return "unknown"
}

func main() {
	clients := map[uint64]client{}
	stdin := json.NewDecoder(os.Stdin)
	for {
		var r request
		if err := stdin.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		switch r.Op {
		case "hello":
			r.respond(object{"driver": object{
				"protocol":     1,
				"name":         "franz-go",
				"version":      libraryVersion(),
				"config_names": "java",
				"features":     []string{"producer", "consumer", "records"},
			}}, nil)
		case "open-producer":
			clients[r.Client] = openProducer(r)
		case "open-consumer":
			clients[r.Client] = openConsumer(r)
		case "close":
			clients[r.Client].handle(r)
			delete(clients, r.Client)
		default:
			clients[r.Client].handle(r)
		}
	}
}
