// Caudal's Get, Publish and DescribeTopics, over as much of HTTP/2 as one call at a time needs.
package main

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"
)

const (
	frameData, frameHeaders, frameReset, frameSettings, framePing, frameGoAway, frameWindow = 0, 1, 3, 4, 6, 7, 8
	flagEndStream, flagAck, flagEndHeaders                                                  = 1, 1, 4
	windowBytes, frameBytes                                                                 = 1 << 30, 1 << 14
)

func appendFrame(buffer []byte, kind, flags byte, stream uint32, payload []byte) []byte {
	buffer = append(binary.BigEndian.AppendUint32(buffer, uint32(len(payload))<<8|uint32(kind)), flags)
	return append(binary.BigEndian.AppendUint32(buffer, stream), payload...)
}

// As in gRPC's libraries, the first call of a method adds its headers to HPACK's table, and later calls refer to them.
func (c *grpcClient) appendHeaders(block []byte, method string) []byte {
	const count = 6
	if position := slices.Index(c.methods, method); position >= 0 {
		for number := range count {
			block = append(block, 0x80|byte(61+count*(len(c.methods)-position)-number))
		}
		return block
	}

	c.methods = append(c.methods, method)
	for _, header := range [count][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/caudal.v1." + method}, {":authority", "caudal"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		block = append(block, 0x40)
		for _, text := range header {
			block = append(append(block, byte(len(text))), text...)
		}
	}
	return block
}

func appendNumber(message []byte, field byte, number uint64) []byte {
	return binary.AppendUvarint(append(message, field<<3), number)
}

func appendField(message []byte, field byte, content []byte) []byte {
	return append(binary.AppendUvarint(append(message, field<<3|2), uint64(len(content))), content...)
}

// Visits what the field numbers of `path` lead to, in a message that has only varints and length-delimited fields.
func eachField(message []byte, path []uint64, visit func(number uint64, content []byte)) {
	for len(message) > 0 {
		tag, tagBytes := binary.Uvarint(message)
		number, numberBytes := binary.Uvarint(message[tagBytes:])
		message = message[tagBytes+numberBytes:]
		var content []byte
		if tag&7 == 2 {
			content, message = message[:number], message[number:]
		}
		if tag>>3 == path[0] && len(path) == 1 {
			visit(number, content)
		} else if tag>>3 == path[0] {
			eachField(content, path[1:], visit)
		}
	}
}

type grpcClient struct {
	connection
	// Those in HPACK's table.
	methods []string
	// That of the current call, and of the next.
	stream, nextStream uint32
	// The frames to send with the next message.
	output []byte
	// What the connection's window has lost.
	received               uint32
	payload, body, scratch []byte
}

func newGrpcClient(server connection) *grpcClient {
	window := binary.BigEndian.AppendUint32(nil, windowBytes)
	c := &grpcClient{connection: server, nextStream: 1, output: []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")}
	// The setting is the initial window of each stream.
	c.output = appendFrame(c.output, frameSettings, 0, 0, append([]byte{0, 4}, window...))
	c.output = appendFrame(c.output, frameWindow, 0, 0, window)
	return c
}

// Reads a frame, and adds its data to `body`. It does not decode headers, so a call has failed if it ends without a message.
func (c *grpcClient) receiveFrame() (hasEnded bool, err error) {
	c.payload = slices.Grow(c.payload[:0], 9)[:9]
	if _, err := io.ReadFull(c.reader, c.payload); err != nil {
		return false, err
	}
	size, kind, flags := int(binary.BigEndian.Uint32(c.payload)>>8), c.payload[3], c.payload[4]
	c.payload = slices.Grow(c.payload[:0], size)[:size]
	if _, err := io.ReadFull(c.reader, c.payload); err != nil {
		return false, err
	}

	switch {
	case kind == frameData:
		c.body = append(c.body, c.payload...)
		c.received += uint32(size)
	case kind == frameHeaders && flags&flagEndStream != 0 && len(c.body) > 0:
		return true, nil
	case kind == frameHeaders && flags&flagEndStream != 0, kind == frameReset, kind == frameGoAway:
		return false, errors.New("a gRPC call has failed; the same operation with `caudal` may show why")
	case kind == frameSettings && flags&flagAck == 0:
		c.output = appendFrame(c.output, kind, flagAck, 0, nil)
	case kind == framePing && flags&flagAck == 0:
		c.output = appendFrame(c.output, kind, flagAck, 0, c.payload)
	}
	return false, nil
}

func (c *grpcClient) begin(method string) {
	c.stream, c.nextStream, c.body = c.nextStream, c.nextStream+2, c.body[:0]
	c.scratch = c.appendHeaders(c.scratch[:0], method)
	c.output = appendFrame(c.output, frameHeaders, flagEndHeaders, c.stream, c.scratch)
}

// A message must fit the server's windows, which have at least 64 KiB.
func (c *grpcClient) send(message []byte, flags byte) error {
	if c.received > windowBytes/2 {
		c.output = appendFrame(c.output, frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, c.received))
		c.received = 0
	}

	c.scratch = append(binary.BigEndian.AppendUint32(append(c.scratch[:0], 0), uint32(len(message))), message...)
	rest := c.scratch
	for ; len(rest) > frameBytes; rest = rest[frameBytes:] {
		c.output = appendFrame(c.output, frameData, 0, c.stream, rest[:frameBytes])
	}
	c.output = appendFrame(c.output, frameData, flags, c.stream, rest)

	_, err := c.Write(c.output)
	c.output = c.output[:0]
	return err
}

// The response is valid until the next call.
func (c *grpcClient) call(method string, request []byte) ([]byte, error) {
	c.begin(method)
	err := c.send(request, flagEndStream)
	for hasEnded := false; err == nil; hasEnded, err = c.receiveFrame() {
		if hasEnded {
			return c.body[5:], nil
		}
	}
	return nil, err
}

// Returns a function that calls the method.
func grpcMethod(server connection, method string) func(request []byte) ([]byte, error) {
	c := newGrpcClient(server)
	return func(request []byte) ([]byte, error) { return c.call(method, request) }
}

func grpcGetter(server connection) getter {
	get := grpcMethod(server, "ReadService/Get")
	var request, key []byte
	return func(numbers []int, found func([]byte)) error {
		request = appendField(request[:0], 1, []byte(*topic))
		for _, number := range numbers {
			key = appendKey(key[:0], number)
			request = appendField(request, 2, key)
		}
		response, err := get(request)
		// results, latest, record, value
		eachField(response, []uint64{1, 1, 3, 2}, func(_ uint64, value []byte) { found(value) })
		return err
	}
}

// Appends a record to a PublishRequest or a ConditionalWrite.
func appendRecord(message, key, value, id []byte) []byte {
	var buffer [4 * valueBytes]byte
	record := appendField(appendField(buffer[:0], 1, key), 2, value)
	if len(id) > 0 {
		record = appendField(record, 5, id)
	}
	return appendField(message, 2, record)
}

func grpcPublisher(server connection) publisher {
	publish := grpcMethod(server, "StreamService/Publish")
	var request, key, value, id []byte
	return func(numbers []int) (stored, duplicates int) {
		request = appendField(request[:0], 1, []byte(*topic))
		for _, number := range numbers {
			key, value, id = appendKey(key[:0], number), appendValue(value[:0], number), appendId(id[:0], number)
			request = appendRecord(request, key, value, id)
		}
		response, err := publish(request)
		check(err)

		// positions, duplicate
		eachField(response, []uint64{1}, func(uint64, []byte) { stored++ })
		eachField(response, []uint64{1, 3}, func(uint64, []byte) { duplicates++ })
		return stored - duplicates, duplicates
	}
}

func grpcUpdater(server connection) updater {
	publish := grpcMethod(server, "StreamService/Publish")
	var write, request []byte
	return func(key, value []byte, version string) (next string, err error) {
		write = appendRecord(appendField(write[:0], 1, []byte(*topic)), key, value, nil)
		if *isConditional {
			write = appendField(write, 3, []byte(version))
			request = appendField(request[:0], 3, write)
		} else {
			request = write
		}
		response, err := publish(request)
		eachField(response, []uint64{3}, func(_ uint64, text []byte) { next = string(text) })
		return next, err
	}
}

// Returns when the indexes of the topic's partitions have a record for each key.
func waitForIndex() {
	server, err := dial(*indexAddress)
	check(err)
	describe := grpcMethod(server, "TopicService/DescribeTopics")
	for {
		response, err := describe(appendField(nil, 1, []byte(*topic)))
		check(err)
		indexed := 0
		// topics, partitions, key_index, indexed_to
		eachField(response, []uint64{1, 6, 11, 1}, func(offset uint64, _ []byte) { indexed += int(offset) })
		if indexed >= *keys {
			return
		}
		time.Sleep(pollInterval)
	}
}
