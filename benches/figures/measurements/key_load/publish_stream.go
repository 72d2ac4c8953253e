// Caudal's PublishStream, with one record in each request.
package main

import (
	"encoding/binary"
	"flag"
	"log"
	"sync/atomic"
	"time"
)

var inFlight = flag.Int("in-flight", 1, "stream: unanswered requests of each caller; together they must fit into 32 KiB")

// Waits for the next response of a stream. It is valid until the next call.
func (c *grpcClient) nextResponse() []byte {
	for len(c.body) < 5 || len(c.body) < 5+int(binary.BigEndian.Uint32(c.body[1:])) {
		_, err := c.receiveFrame()
		check(err)
	}

	end := 5 + int(binary.BigEndian.Uint32(c.body[1:]))
	response := c.body[5:end]
	c.body = c.body[end:]
	return response
}

// Each caller sends a request whenever it has fewer than -in-flight unanswered ones, each with its own system call.
func streamLoad() any {
	var total atomic.Int64
	end := endOfLoad()
	elapsed := concurrently(*callers, func(server connection) {
		c := newGrpcClient(server)
		c.begin("StreamService/PublishStream")

		var request, key, value, id []byte
		for unanswered := 0; ; unanswered-- {
			for ; unanswered < *inFlight && time.Now().Before(end); unanswered++ {
				number := *earlier + int(total.Add(1)-1)
				key, value, id = appendKey(key[:0], number), appendValue(value[:0], number), appendId(id[:0], number)
				request = appendRecord(appendField(request[:0], 1, []byte(*topic)), key, value, id)
				check(c.send(request, 0))
			}
			if unanswered == 0 {
				return
			}

			// positions, duplicate
			response, stored := c.nextResponse(), 0
			eachField(response, []uint64{1}, func(uint64, []byte) { stored++ })
			eachField(response, []uint64{1, 3}, func(uint64, []byte) { stored-- })
			if stored != 1 {
				log.Fatalf("a request with one record has stored %d", stored)
			}
		}
	})
	return map[string]float64{"seconds": elapsed, "records": float64(total.Load())}
}
