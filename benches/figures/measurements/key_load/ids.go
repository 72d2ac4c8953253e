// The loads of ids.py: records with ids, their repeats, and conditional writes.
package main

import (
	"flag"
	"log"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

var (
	usesIds       = flag.Bool("ids", false, "publish, repeat: give each record an id")
	isConditional = flag.Bool("conditional", false, "update: require the key's version")
	earlier       = flag.Int("earlier", 0, "publish, repeat, update: how many records earlier loads have written")
	records       = flag.Int("records", 0, "publish, repeat: how many records to send; 0 means for -seconds; jobs, consume, push: how many to expect")
)

// Publishes the records with these numbers, and counts the new ones and the duplicates among their receipts.
type publisher func(numbers []int) (stored, duplicates int)

// Returns the key's new version. An empty one means that the key has no record.
type updater func(key, value []byte, version string) (string, error)

var publishers = map[string]func(connection) publisher{"grpc": grpcPublisher, "kafka": kafkaPublisher, "nats": natsPublisher}
var updaters = map[string]func(connection) updater{"grpc": grpcUpdater, "nats": natsUpdater}

func endOfLoad() time.Time {
	return time.Now().Add(time.Duration(*seconds * float64(time.Second)))
}

// `choose` returns the number of the record to send after so many others.
func publishVerified(choose func(count int) int, areDuplicates bool) any {
	var claimed, total atomic.Int64
	end := endOfLoad()
	elapsed := concurrently(*callers, func(server connection) {
		publish := publishers[*protocol](server)
		for numbers := []int(nil); *records > 0 || time.Now().Before(end); numbers = numbers[:0] {
			first := int(claimed.Add(1)-1) * *keysPerCall
			for count := first; count < first+*keysPerCall && (*records == 0 || count < *records); count++ {
				numbers = append(numbers, choose(count))
			}
			if len(numbers) == 0 {
				return
			}

			stored, duplicates := publish(numbers)
			isWrong := stored+duplicates != len(numbers) || areDuplicates && stored > 0 || !areDuplicates && duplicates > 0
			if isWrong && !*isUnchecked {
				log.Fatalf("of %d records, %d were stored and %d were duplicates", len(numbers), stored, duplicates)
			}
			total.Add(int64(len(numbers)))
		}
	})
	return map[string]float64{"seconds": elapsed, "records": float64(total.Load())}
}

func publishLoad() any {
	return publishVerified(func(count int) int { return *earlier + count }, false)
}

// Each call has consecutive records from a random place, as a retry would.
func repeatLoad() any {
	seed := rand.Uint64()
	return publishVerified(func(count int) int {
		place := rand.NewPCG(seed, uint64(count / *keysPerCall)).Uint64() % uint64(*earlier)
		return (int(place) + count%*keysPerCall) % *earlier
	}, true)
}

// A key, and its latest record.
type keyState struct {
	number, value     int
	version, previous string
}

// Each caller writes to its own -keys keys in turn, with the version that the key's last write has returned.
func updateLoad() any {
	var caller, total atomic.Int64
	states := make([]keyState, *callers**keys)
	for position := range states {
		states[position].number = *earlier + position
	}

	end := endOfLoad()
	elapsed := concurrently(*callers, func(server connection) {
		update := updaters[*protocol](server)
		own := states[int(caller.Add(1)-1)**keys:][:*keys]
		var key, value []byte
		// Every key is replaced at least once.
		for count := 0; count < 2*len(own) || time.Now().Before(end); count++ {
			state := &own[count%len(own)]
			state.value = int(total.Add(1))
			key, value = appendKey(key[:0], state.number), appendValue(value[:0], state.value)
			version, err := update(key, value, state.version)
			check(err)
			state.previous, state.version = state.version, version
		}
	})

	if *isConditional {
		verifyUpdates(states)
	}
	return map[string]float64{"seconds": elapsed, "records": float64(total.Load())}
}

// For one key of each caller, a write with the previous version must fail, and a get must return the last value.
func verifyUpdates(states []keyState) {
	writes, err := dial(*address)
	check(err)
	reads, err := dial(*address)
	check(err)
	update, get := updaters[*protocol](writes), getters[*protocol](reads)

	for position := 0; position < len(states); position += *keys {
		state := states[position]
		key := appendKey(nil, state.number)
		if _, err := update(key, appendValue(nil, 0), state.previous); err == nil {
			log.Fatalf("a write to %s with an old version has succeeded", key)
		}

		found := 0
		check(get([]int{state.number}, func(value []byte) { found = verifiedNumber(value) }))
		if found != state.value {
			log.Fatalf("%s has the value %d instead of %d", key, found, state.value)
		}
	}
}
