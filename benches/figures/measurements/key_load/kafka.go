// Writes with Kafka's Produce, version 7: acks=all, no idempotence, and a batch for each partition in every request.
package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"
)

const codecZstd = 4

var (
	big        = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// The partitioner of Kafka's Java client: murmur2.
func partitionOf(key []byte) int {
	const factor = 0x5bd1e995
	hash := 0x9747b28c ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		word := binary.LittleEndian.Uint32(key) * factor
		hash = hash*factor ^ (word^word>>24)*factor
	}
	for position, value := range key {
		hash ^= uint32(value) << (8 * position)
	}
	if len(key) > 0 {
		hash *= factor
	}
	hash = (hash ^ hash>>13) * factor
	return int((hash^hash>>15)&0x7fffffff) % *partitions
}

type batch struct {
	records []byte
	count   int
}

func (b *batch) add(key []byte, number int) {
	// The attributes and the timestamp's delta are 0, and so is the number of headers at the end.
	record := binary.AppendVarint(make([]byte, 2, 4*valueBytes), int64(b.count))
	record = append(binary.AppendVarint(record, int64(len(key))), key...)
	record = append(appendValue(binary.AppendVarint(record, int64(cmp.Or(len(fixedValue), valueBytes))), number), 0)
	b.records = append(binary.AppendVarint(b.records, int64(len(record))), record...)
	b.count++
}

// Appends the batch, preceded by its size.
func (b *batch) appendTo(request []byte, encoder *zstd.Encoder) []byte {
	// The size, base offset, length, leader epoch, magic and checksum.
	start := len(request)
	request = append(request, make([]byte, 25)...)
	codec, now := uint16(0), uint64(time.Now().UnixMilli())
	if *usesZstd {
		codec = codecZstd
	}
	request = big.AppendUint32(big.AppendUint16(request, codec), uint32(b.count-1))
	request = big.AppendUint64(big.AppendUint64(request, now), now)
	// The producer's id, its epoch and the sequence number are -1.
	for range 14 {
		request = append(request, 0xff)
	}
	request = big.AppendUint32(request, uint32(b.count))
	if *usesZstd {
		request = encoder.EncodeAll(b.records, request)
	} else {
		request = append(request, b.records...)
	}
	sized := request[start:]
	big.PutUint32(sized, uint32(len(sized)-4))
	big.PutUint32(sized[12:], uint32(len(sized)-16))
	sized[20] = 2
	big.PutUint32(sized[21:], crc32.Checksum(sized[25:], castagnoli))
	return request
}

func receiveAcknowledgement(server connection, batches int) error {
	var size [4]byte
	if _, err := io.ReadFull(server.reader, size[:]); err != nil {
		return err
	}
	response := make([]byte, big.Uint32(size[:]))
	if _, err := io.ReadFull(server.reader, response); err != nil {
		return err
	}
	// Each result has the partition, the error code, and three numbers of eight bytes.
	results := response[14+len(*topic):]
	for number := range batches {
		if code := big.Uint16(results[30*number+4:]); code != 0 {
			return fmt.Errorf("a Produce has failed with error code %d", code)
		}
	}
	return nil
}

func kafkaWriter(server connection) writer {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	check(err)
	batches := make([]batch, *partitions)
	var request, key []byte

	return func(first, end int) error {
		for number := first; number < end; number++ {
			key = appendKey(key[:0], number)
			batches[partitionOf(key)].add(key, number)
		}
		// The size, API key, version, correlation id, client id, transactional id and acks.
		request = append(request[:0], 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff)
		request = big.AppendUint32(big.AppendUint32(request, uint32(timeout.Milliseconds())), 1)
		request = append(big.AppendUint16(request, uint16(len(*topic))), *topic...)
		countAt, count := len(request), 0
		request = big.AppendUint32(request, 0)
		for partition, filled := range batches {
			if filled.count > 0 {
				request = filled.appendTo(big.AppendUint32(request, uint32(partition)), encoder)
				batches[partition] = batch{records: filled.records[:0]}
				count++
			}
		}
		big.PutUint32(request[countAt:], uint32(count))
		big.PutUint32(request, uint32(len(request)-4))
		if _, err := server.Write(request); err != nil {
			return err
		}
		return receiveAcknowledgement(server, count)
	}
}

// The numbers of a call must be consecutive.
func kafkaPublisher(server connection) publisher {
	write := kafkaWriter(server)
	return func(numbers []int) (stored, duplicates int) {
		check(write(numbers[0], numbers[0]+len(numbers)))
		return len(numbers), 0
	}
}
