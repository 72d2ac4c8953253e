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
	windowBytes                                                                             = 1 << 30
)

func appendFrame(buffer []byte, kind, flags byte, stream uint32, payload []byte) []byte {
	buffer = append(binary.BigEndian.AppendUint32(buffer, uint32(len(payload))<<8|uint32(kind)), flags)
	return append(binary.BigEndian.AppendUint32(buffer, stream), payload...)
}

// As in gRPC's libraries, the first call adds the headers to HPACK's table, and later calls refer to them.
func headerBlocks(method string) (first, later []byte) {
	headers := [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", "/caudal.v1." + method}, {":authority", "caudal"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	}
	for number, header := range headers {
		first = append(first, 0x40)
		for _, text := range header {
			first = append(append(first, byte(len(text))), text...)
		}
		later = append(later, 0x80|byte(61+len(headers)-number))
	}
	return first, later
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
	// The frames to send with the next call.
	output []byte
	// What the connection's window has lost.
	received      uint32
	payload, body []byte
}

// Reads until the call ends. It does not decode headers, so a call has failed if it has no message.
func (c *grpcClient) receive() ([]byte, error) {
	c.body = c.body[:0]
	var header [9]byte
	for {
		if _, err := io.ReadFull(c.reader, header[:]); err != nil {
			return nil, err
		}
		size, kind, flags := int(binary.BigEndian.Uint32(header[:])>>8), header[3], header[4]
		c.payload = slices.Grow(c.payload[:0], size)[:size]
		if _, err := io.ReadFull(c.reader, c.payload); err != nil {
			return nil, err
		}
		switch {
		case kind == frameData:
			c.body = append(c.body, c.payload...)
			c.received += uint32(size)
		case kind == frameHeaders && flags&flagEndStream != 0 && len(c.body) > 0:
			return c.body[5:], nil
		case kind == frameHeaders && flags&flagEndStream != 0, kind == frameReset, kind == frameGoAway:
			return nil, errors.New("a gRPC call has failed; `caudal get` may show why")
		case kind == frameSettings && flags&flagAck == 0:
			c.output = appendFrame(c.output, kind, flagAck, 0, nil)
		case kind == framePing && flags&flagAck == 0:
			c.output = appendFrame(c.output, kind, flagAck, 0, c.payload)
		}
	}
}

// Returns a function that calls the method. A request must fit a frame of 16 KiB. A response is valid until the next call.
func grpcMethod(server connection, method string) func(request []byte) ([]byte, error) {
	window := binary.BigEndian.AppendUint32(nil, windowBytes)
	c := grpcClient{connection: server, output: []byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")}
	// The setting is the initial window of each stream.
	c.output = appendFrame(c.output, frameSettings, 0, 0, append([]byte{0, 4}, window...))
	c.output = appendFrame(c.output, frameWindow, 0, 0, window)
	headers, laterHeaders := headerBlocks(method)
	stream := uint32(1)

	return func(request []byte) ([]byte, error) {
		if c.received > windowBytes/2 {
			c.output = appendFrame(c.output, frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, c.received))
			c.received = 0
		}
		c.body = append(binary.BigEndian.AppendUint32(append(c.body[:0], 0), uint32(len(request))), request...)
		c.output = appendFrame(c.output, frameHeaders, flagEndHeaders, stream, headers)
		c.output = appendFrame(c.output, frameData, flagEndStream, stream, c.body)
		if _, err := c.Write(c.output); err != nil {
			return nil, err
		}
		c.output, headers, stream = c.output[:0], laterHeaders, stream+2
		return c.receive()
	}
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
	var buffer [2 * valueBytes]byte
	record := appendField(appendField(buffer[:0], 1, key), 2, value)
	if len(id) > 0 {
		record = appendField(record, 5, id)
	}
	return appendField(message, 2, record)
}

func grpcPublisher(server connection) publisher {
	publish := grpcMethod(server, "StreamService/Publish")
	var request, value, id []byte
	return func(numbers []int) (stored, duplicates int) {
		request = appendField(request[:0], 1, []byte(*topic))
		for _, number := range numbers {
			value, id = appendValue(value[:0], number), appendId(id[:0], number)
			request = appendRecord(request, value[:keyBytes], value, id)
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
