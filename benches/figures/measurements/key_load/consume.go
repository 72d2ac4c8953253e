// Reads -records records with Consume, as the only member of the group -queue.
package main

import (
	"log"
	"slices"
)

const consumeWindow = 10_000

// Returns the first message of `body` and the rest, or nil and `body` if it is incomplete.
func nextMessage(body []byte) (message, rest []byte) {
	if len(body) < 5 || len(body) < 5+int(big.Uint32(body[1:])) {
		return nil, body
	}
	end := 5 + big.Uint32(body[1:])
	return body[5:end], body[end:]
}

func consumeLoad() any {
	total := 0
	elapsed := concurrently(1, func(server connection) {
		c := newGrpcClient(server)
		open := appendNumber(appendField(appendField(nil, 1, []byte(*queue)), 2, []byte(*topic)), 4, consumeWindow)
		c.begin("StreamService/Consume")
		check(c.send(appendField(nil, 1, open), 0))

		for total < *records {
			hasEnded, err := c.receiveFrame()
			check(err)
			if hasEnded {
				log.Fatalf("the stream has ended after %d records", total)
			}

			for message, rest := nextMessage(c.body); message != nil; message, rest = nextMessage(c.body) {
				// records: sequence
				var last uint64
				eachField(message, []uint64{1, 1}, func(sequence uint64, _ []byte) { last, total = sequence, total+1 })
				c.body = slices.Delete(c.body, 0, len(c.body)-len(rest))
				check(c.send(appendNumber(nil, 2, last), 0))
			}
		}
	})
	return map[string]float64{"seconds": elapsed, "records": float64(total)}
}
