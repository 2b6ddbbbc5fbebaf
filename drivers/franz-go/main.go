// Command franz-go is a client driver for franz-go. See docs/reference/client-protocol.md.
package main

import "highwater/drivers/protocol"

type (
	object    = protocol.Object
	partition = protocol.Partition
	request   = protocol.Request
)

func main() {
	protocol.Driver{
		Name:         "franz-go",
		Module:       "github.com/twmb/franz-go",
		Features:     []string{"producer", "consumer", "records"},
		OpenProducer: openProducer,
		OpenConsumer: openConsumer,
	}.Serve()
}
