// The client of keys.py, ids.py and benches/wide. This file writes a record for each key, and gets and verifies random ones. A load
// prints one line of JSON.
//
// Both systems get the same kind of client: each caller has a connection, and encodes its requests by hand. Full libraries would
// use more CPU time than the servers.
package main

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	producers    = 4
	pollInterval = 5 * time.Millisecond
	// Only ends a run that hangs.
	timeout = 5 * time.Minute
)

var (
	address      = flag.String("address", "", "of the server")
	protocol     = flag.String("protocol", "", "to write: kafka or nats; to get: grpc, nats or nats-multi; otherwise grpc or nats")
	topic        = flag.String("topic", "", "the topic, or the bucket or stream of NATS")
	keys         = flag.Int("keys", 0, "the number of keys; update: of each caller")
	partitions   = flag.Int("partitions", 1, "write: partitions of the topic")
	batchRecords = flag.Int("batch", 100, "write: the average number of records in a batch")
	usesZstd     = flag.Bool("zstd", false, "write: compress the batches")
	indexAddress = flag.String("index-address", "", "write: the gRPC address at which to wait for the index")
	callers      = flag.Int("callers", 1, "concurrent calls, except for write")
	keysPerCall  = flag.Int("per-call", 1, "get, publish, repeat, request: keys or records in each call")
	seconds      = flag.Float64("seconds", 1, "get, publish, update, request: duration")
	firstKey     = flag.Int("key", 0, "first: the number of the key to get")
	valueFile    = flag.String("value", "", "publish: a file with the value of every record; request: with the body")
	isUnchecked  = flag.Bool("unchecked", false, "get, publish, request: accept the responses of an empty service")
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type connection struct {
	net.Conn
	reader *bufio.Reader
}

func dial(address string) (connection, error) {
	socket, err := net.Dial("tcp", address)
	if err != nil {
		return connection{}, err
	}
	return connection{socket, bufio.NewReaderSize(socket, 1<<16)}, socket.SetDeadline(time.Now().Add(timeout))
}

// Returns once the records of the keys from `first` until before `end` are acknowledged.
type writer func(first, end int) error

// Passes the value of each record that it finds to `found`.
type getter func(numbers []int, found func(value []byte)) error

var writers = map[string]func(connection) writer{"kafka": kafkaWriter, "nats": natsWriter}
var getters = map[string]func(connection) getter{"grpc": grpcGetter, "nats": natsGetter, "nats-multi": natsMultiGetter}

// Runs `work` on so many connections at once, and returns the seconds that it took.
func concurrently(count int, work func(connection)) float64 {
	var running sync.WaitGroup
	began := time.Now()
	for range count {
		server, err := dial(*address)
		check(err)
		running.Go(func() { work(server) })
	}
	running.Wait()
	return time.Since(began).Seconds()
}

func writeLoad() any {
	var next atomic.Int64
	size := *batchRecords * *partitions
	elapsed := concurrently(producers, func(server connection) {
		write := writers[*protocol](server)
		for first := int(next.Add(1)-1) * size; first < *keys; first = int(next.Add(1)-1) * size {
			check(write(first, min(first+size, *keys)))
		}
	})
	acknowledged := time.Now()
	if *indexAddress != "" {
		waitForIndex()
	}
	return map[string]float64{"seconds": elapsed, "index_seconds": time.Since(acknowledged).Seconds()}
}

// Returns the error of a call that fails, and exits if a result is wrong.
func getVerified(get getter, numbers []int) error {
	missing := slices.Clone(numbers)
	err := get(numbers, func(value []byte) {
		index := slices.Index(missing, verifiedNumber(value))
		if index < 0 {
			log.Fatalf("received a record that was not requested: %q", value)
		}
		missing[index] = missing[0]
		missing = missing[1:]
	})
	if err == nil && len(missing) > 0 && !*isUnchecked {
		log.Fatalf("no record for %s", appendKey(nil, missing[0]))
	}
	return err
}

func getLoad() any {
	if *keysPerCall > *keys {
		log.Fatalf("a call needs %d distinct keys", *keysPerCall)
	}
	var total atomic.Int64
	end := endOfLoad()
	elapsed := concurrently(*callers, func(server connection) {
		get := getters[*protocol](server)
		for numbers := []int(nil); time.Now().Before(end); numbers = numbers[:0] {
			for len(numbers) < *keysPerCall {
				if number := rand.IntN(*keys); !slices.Contains(numbers, number) {
					numbers = append(numbers, number)
				}
			}
			check(getVerified(get, numbers))
			total.Add(int64(len(numbers)))
		}
	})
	return map[string]float64{"seconds": elapsed, "keys": float64(total.Load())}
}

// Retries until a server that is starting returns the record.
func firstLoad() any {
	var err error
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(pollInterval) {
		var server connection
		if server, err = dial(*address); err != nil {
			continue
		}
		if err = getVerified(getters[*protocol](server), []int{*firstKey}); err == nil {
			return map[string]float64{"unix_seconds": float64(time.Now().UnixMicro()) / 1e6}
		}
		server.Close()
	}
	log.Fatal(err)
	return nil
}

func main() {
	flag.Parse()
	load := map[string]func() any{
		"write": writeLoad, "get": getLoad, "first": firstLoad, "publish": publishLoad, "repeat": repeatLoad, "update": updateLoad,
		"request": requestLoad, "jobs": jobsLoad, "consume": consumeLoad, "push": pushLoad, "relay": relayLoad, "stream": streamLoad,
	}[flag.Arg(0)]
	if load == nil {
		fmt.Fprintln(os.Stderr, "usage: key_load FLAG… write|get|first|publish|repeat|update|request|jobs|consume|push|relay|stream")
		flag.PrintDefaults()
		os.Exit(2)
	}
	if *valueFile != "" {
		var err error
		fixedValue, err = os.ReadFile(*valueFile)
		check(err)
	}
	check(json.NewEncoder(os.Stdout).Encode(load()))
}
