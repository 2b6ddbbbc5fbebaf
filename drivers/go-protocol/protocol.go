// Package protocol implements the driver's side of docs/reference/client-protocol.md for any Go
// library.
package protocol

import (
	"encoding/json"
	"io"
	"log"
	"os"
	"runtime/debug"
	"sync"
)

type Object = map[string]any

type Partition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

type Request struct {
	ID, Client    uint64
	Op, Topic     string
	Partition     int32
	Key, Value    *string
	Headers       [][2]*string
	Timestamp     int64
	Config        map[string]string
	Partitions    []Partition
	Topics        []string
	FromBeginning bool `json:"from_beginning"`
	TimeoutMs     int  `json:"timeout_ms"`
	MaxRecords    int  `json:"max_records"`
}

var stdoutLock sync.Mutex

// Respond reports every error as indeterminate, which is always safe.
func (r Request) Respond(fields Object, err error) {
	fields["type"] = "ok"
	if err != nil {
		fields = Object{"type": "info", "error": err.Error()}
	}
	fields["id"] = r.ID
	stdoutLock.Lock()
	defer stdoutLock.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(fields); err != nil {
		log.Fatal(err)
	}
}

// A Client is a producer or a consumer. Its Handle method must not block.
type Client interface{ Handle(Request) }

// A Driver describes a library that takes Java's config names.
type Driver struct {
	Name     string
	Module   string // The library's module path, which determines the reported version.
	Features []string
	// Each function responds to its request. It may be nil if Features lacks its role.
	OpenProducer, OpenConsumer func(Request) Client
}

// Serve handles requests until stdin closes.
func (d Driver) Serve() {
	clients := map[uint64]Client{}
	stdin := json.NewDecoder(os.Stdin)
	for {
		var r Request
		if err := stdin.Decode(&r); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		switch r.Op {
		case "hello":
			r.Respond(Object{"driver": Object{
				"protocol":     1,
				"name":         d.Name,
				"version":      d.version(),
				"config_names": "java",
				"features":     d.Features,
			}}, nil)
		case "open-producer":
			clients[r.Client] = d.OpenProducer(r)
		case "open-consumer":
			clients[r.Client] = d.OpenConsumer(r)
		case "close":
			clients[r.Client].Handle(r)
			delete(clients, r.Client)
		default:
			clients[r.Client].Handle(r)
		}
	}
}

func (d Driver) version() string {
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, module := range build.Deps {
			if module.Path == d.Module {
				return module.Version
			}
		}
	}
	return "unknown"
}

// Bytes converts a key, value or header of a request, and keeps null and empty apart.
func Bytes(text *string) []byte {
	if text == nil {
		return nil
	}
	return []byte(*text)
}
