// A TCP relay that adds a round-trip time. It does not limit the bandwidth, and does not delay the handshake.
package main

import (
	"flag"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

// Reads of up to 64 KiB that may be in flight in each direction.
const relayedReads = 4096

var (
	listenAddress = flag.String("listen", "", "relay: its own address")
	roundTrip     = flag.Duration("round-trip", 0, "relay: the time to add")
)

type delayedBytes struct {
	content []byte
	due     time.Time
}

// Copies until `from` ends. It keeps reading while earlier bytes wait.
func copyDelayed(to, from net.Conn) {
	inFlight := make(chan delayedBytes, relayedReads)
	go func() {
		defer close(inFlight)
		for buffer := make([]byte, 1<<16); ; {
			size, err := from.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- delayedBytes{slices.Clone(buffer[:size]), time.Now().Add(*roundTrip / 2)}
		}
	}()

	for next := range inFlight {
		time.Sleep(time.Until(next.due))
		if _, err := to.Write(next.content); err != nil {
			from.Close()
		}
	}
	to.(*net.TCPConn).CloseWrite()
}

// Prints a line when it listens, and runs until it is killed.
func relayLoad() any {
	listener, err := net.Listen("tcp", *listenAddress)
	check(err)
	fmt.Println("ready")
	for {
		client, err := listener.Accept()
		check(err)
		go func() {
			defer client.Close()
			server, err := net.Dial("tcp", *address)
			if err != nil {
				return
			}
			defer server.Close()

			var directions sync.WaitGroup
			directions.Go(func() { copyDelayed(server, client) })
			copyDelayed(client, server)
			directions.Wait()
		}()
	}
}
