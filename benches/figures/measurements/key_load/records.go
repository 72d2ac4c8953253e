// The record of each key, which follows from the key's number.
package main

import (
	"bytes"
	"encoding/hex"
	"log"
	"math/rand/v2"
	"strconv"
)

const (
	keyPrefix  = "key-"
	keyDigits  = 10
	keyBytes   = len(keyPrefix) + keyDigits
	valueBytes = 100
	alphabet   = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	padding    = "--------------------------"
)

func appendKey(buffer []byte, number int) []byte {
	buffer = append(buffer, keyPrefix+"0000000000"...)
	for position := len(buffer) - 1; number > 0; position, number = position-1, number/10 {
		buffer[position] += byte(number % 10)
	}
	return buffer
}

// With -value, every record has this one.
var fixedValue []byte

// The key, 60 random characters and padding, which compress to about half.
func appendValue(buffer []byte, number int) []byte {
	if fixedValue != nil {
		return append(buffer, fixedValue...)
	}
	buffer = appendKey(buffer, number)
	var source rand.PCG
	source.Seed(uint64(number), 0)
	for range 6 {
		bits := source.Uint64()
		for range 10 {
			buffer = append(buffer, alphabet[bits%64])
			bits /= 64
		}
	}
	return append(buffer, padding...)
}

// With -ids, appends an id that looks like a random UUID.
func appendId(buffer []byte, number int) []byte {
	if !*usesIds {
		return buffer
	}
	var source rand.PCG
	source.Seed(uint64(number), 1)
	var bits [16]byte
	big.PutUint64(bits[:], source.Uint64())
	big.PutUint64(bits[8:], source.Uint64())

	buffer = hex.AppendEncode(buffer, bits[:4])
	for _, group := range [][]byte{bits[4:6], bits[6:8], bits[8:10], bits[10:]} {
		buffer = hex.AppendEncode(append(buffer, '-'), group)
	}
	return buffer
}

// The number of the key that has this value. Exits if there is none.
func verifiedNumber(value []byte) int {
	if len(value) == valueBytes {
		var expected [valueBytes]byte
		number, err := strconv.Atoi(string(value[len(keyPrefix):keyBytes]))
		if err == nil && bytes.Equal(value, appendValue(expected[:0], number)) {
			return number
		}
	}
	log.Fatalf("received a value that was not written: %q", value)
	return 0
}
