// Command sarama is a client driver for sarama's AsyncProducer. See
// docs/reference/client-protocol.md.
package main

import (
	"log"
	"os"

	"github.com/IBM/sarama"

	"highwater/drivers/protocol"
)

func main() {
	sarama.Logger = log.New(os.Stderr, "", log.Ltime|log.Lmicroseconds)
	protocol.Driver{
		Name:         "sarama",
		Module:       "github.com/IBM/sarama",
		Features:     []string{"producer", "records"},
		OpenProducer: openProducer,
	}.Serve()
}
