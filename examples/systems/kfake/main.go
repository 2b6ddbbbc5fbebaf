// Command kfake-server runs franz-go's kfake as a single broker with a data directory.
package main

import (
	"context"
	"flag"
	"log"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/twmb/franz-go/pkg/kfake"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:9092", "address to listen on and to advertise")
	dataDir := flag.String("data-dir", "", "directory for logs and group state")
	storage := flag.String("storage", "sync", "sync (fsync each batch), buffered or memory")
	flag.Parse()

	options := []kfake.Opt{
		kfake.NumBrokers(1),
		kfake.WithLogger(kfake.BasicLogger(os.Stderr, kfake.LogLevelInfo)),
		kfake.ListenFn(func(network, _ string) (net.Listener, error) {
			return net.Listen(network, *listen)
		}),
	}
	switch *storage {
	case "sync":
		options = append(options, kfake.DataDir(*dataDir), kfake.SyncWrites())
	case "buffered":
		options = append(options, kfake.DataDir(*dataDir))
	case "memory":
	default:
		log.Fatalf("error: unknown storage %q; expected sync, buffered or memory", *storage)
	}

	stopped, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer cancel()
	cluster, err := kfake.NewCluster(options...)
	if err != nil {
		log.Fatalf("error: cannot start kfake: %v", err)
	}
	log.Printf("listening on %s", *listen)
	<-stopped.Done()
	cluster.Close()
}
