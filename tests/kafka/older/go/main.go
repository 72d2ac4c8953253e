// sarama 1.38 and kafka-go, with the commands that check.py describes. The first argument names the library.
package main

import (
	"log"
	"os"
)

func main() {
	library, command, address, topic, rest := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5:]
	produce, consume := saramaProduce, saramaConsume
	if library == "kafka-go" {
		produce, consume = kafkaGoProduce, kafkaGoConsume
	}
	var err error
	if command == "produce" {
		err = produce(address, topic, rest[0], rest[1:])
	} else if command == "transact" {
		err = saramaTransact(address, topic, rest)
	} else {
		err = consume(address, topic, rest[0])
	}
	if err != nil {
		log.Fatal(err)
	}
}
