// Puts, updates and direct gets on a key-value bucket of NATS JetStream, and publishes to a stream.
package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strconv"
)

// The stream that the clients of NATS create for a bucket.
const bucketSettings = `{"name":"KV_%s","subjects":["$KV.%[1]s.>"],"storage":"file","max_msgs_per_subject":1,"discard":"new",` +
	`"allow_direct":true,"allow_rollup_hdrs":true,"deny_delete":true}`

// It remembers ids for seven days, as Caudal does. The default is two minutes.
const streamSettings = `{"name":"%s","subjects":["%[1]s"],"storage":"file","duplicate_window":604800000000000}`

type natsClient struct {
	connection
	inbox, keySubject string
	output, message   []byte
	// The reply subject of the last message, if it has one.
	reply []byte
}

func newNatsClient(server connection) *natsClient {
	c := &natsClient{connection: server, inbox: "_INBOX." + rand.Text(), keySubject: "$KV." + *topic + "."}
	c.output = fmt.Appendf(nil, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB %s 1\r\n", c.inbox)
	return c
}

// Queues a request for the subject that `prefix` and `key` form.
func (c *natsClient) request(prefix string, key, payload []byte) {
	c.output = append(append(append(c.output, "PUB "...), prefix...), key...)
	c.output = append(append(append(c.output, ' '), c.inbox...), ' ')
	c.output = append(strconv.AppendInt(c.output, int64(len(payload)), 10), "\r\n"...)
	c.output = append(append(c.output, payload...), "\r\n"...)
}

// The same with one header.
func (c *natsClient) requestWithHeader(prefix string, key []byte, name string, value, payload []byte) {
	headerBytes := len("NATS/1.0\r\n: \r\n\r\n") + len(name) + len(value)
	c.output = append(append(append(c.output, "HPUB "...), prefix...), key...)
	c.output = append(append(append(c.output, ' '), c.inbox...), ' ')
	c.output = append(strconv.AppendInt(c.output, int64(headerBytes), 10), ' ')
	c.output = append(strconv.AppendInt(c.output, int64(headerBytes+len(payload)), 10), "\r\nNATS/1.0\r\n"...)
	c.output = append(append(append(append(c.output, name...), ": "...), value...), "\r\n\r\n"...)
	c.output = append(append(c.output, payload...), "\r\n"...)
}

// Returns the last word of a line as a number, and what precedes it.
func lastNumber(line []byte) (int, []byte) {
	space := bytes.LastIndexByte(line, ' ')
	number, err := strconv.Atoi(string(line[space+1:]))
	check(err)
	return number, line[:space]
}

// Sends the requests and reads so many responses. That which ends the results of multi_last counts, but is not visited.
func (c *natsClient) exchange(responses int, visit func(payload []byte)) error {
	if _, err := c.Write(c.output); err != nil {
		return err
	}
	c.output = c.output[:0]
	for responses > 0 {
		line, err := c.reader.ReadSlice('\n')
		switch {
		case err != nil:
			return err
		case bytes.HasPrefix(line, []byte("-ERR")):
			return fmt.Errorf("NATS reports %s", line)
		case bytes.HasPrefix(line, []byte("PING")):
			c.output = append(c.output, "PONG\r\n"...)
		case bytes.HasPrefix(line, []byte("MSG ")), bytes.HasPrefix(line, []byte("HMSG ")):
			size, rest := lastNumber(line[:len(line)-2])
			headerBytes := 0
			if line[0] == 'H' {
				headerBytes, rest = lastNumber(rest)
			}
			c.reply = append(c.reply[:0], rest[bytes.LastIndexByte(rest, ' ')+1:]...)
			c.message = slices.Grow(c.message[:0], size+2)[:size+2]
			if _, err := io.ReadFull(c.reader, c.message); err != nil {
				return err
			}
			if size > headerBytes || size == 0 {
				visit(c.message[headerBytes:size])
			} else if !bytes.HasPrefix(c.message, []byte("NATS/1.0 204")) {
				return fmt.Errorf("NATS reports %q", c.message)
			}
			responses--
		}
	}
	return nil
}

func checkAcknowledgement(payload []byte) {
	if bytes.Contains(payload, []byte(`"error"`)) {
		check(fmt.Errorf("NATS reports %s", payload))
	}
}

// Creates the stream, unless it exists.
func (c *natsClient) create(name, settings string) {
	c.request("$JS.API.STREAM.CREATE."+name, nil, fmt.Appendf(nil, settings, *topic))
	check(c.exchange(1, checkAcknowledgement))
}

func natsWriter(server connection) writer {
	c := newNatsClient(server)
	c.create("KV_"+*topic, bucketSettings)
	var value []byte
	return func(first, end int) error {
		for number := first; number < end; number++ {
			value = appendValue(value[:0], number)
			c.request(c.keySubject, value[:keyBytes], value)
		}
		return c.exchange(end-first, checkAcknowledgement)
	}
}

// A request for each record, all in one write and to one subject.
func natsPublisher(server connection) publisher {
	c := newNatsClient(server)
	c.create(*topic, streamSettings)
	var value, id []byte
	return func(numbers []int) (stored, duplicates int) {
		for _, number := range numbers {
			value, id = appendValue(value[:0], number), appendId(id[:0], number)
			if len(id) > 0 {
				c.requestWithHeader(*topic, nil, "Nats-Msg-Id", id, value)
			} else {
				c.request(*topic, nil, value)
			}
		}
		check(c.exchange(len(numbers), func(acknowledgement []byte) {
			checkAcknowledgement(acknowledgement)
			if bytes.Contains(acknowledgement, []byte(`"duplicate"`)) {
				duplicates++
			}
		}))
		return len(numbers) - duplicates, duplicates
	}
}

// A version is the sequence number of the key's last message. Every write is conditional.
func natsUpdater(server connection) updater {
	c := newNatsClient(server)
	c.create("KV_"+*topic, bucketSettings)
	return func(key, value []byte, version string) (next string, err error) {
		c.requestWithHeader(c.keySubject, key, "Nats-Expected-Last-Subject-Sequence", []byte(cmp.Or(version, "0")), value)
		check(c.exchange(1, func(acknowledgement []byte) {
			if bytes.Contains(acknowledgement, []byte(`"error"`)) {
				err = fmt.Errorf("NATS reports %s", acknowledgement)
			}
			_, rest, _ := bytes.Cut(acknowledgement, []byte(`"seq":`))
			next = string(bytes.Trim(rest, " }"))
		}))
		return next, err
	}
}

// A request for each key, all in one write.
func natsGetter(server connection) getter {
	c := newNatsClient(server)
	prefix := "$JS.API.DIRECT.GET.KV_" + *topic + "." + c.keySubject
	var key []byte
	return func(numbers []int, found func([]byte)) error {
		for _, number := range numbers {
			key = appendKey(key[:0], number)
			c.request(prefix, key, nil)
		}
		return c.exchange(len(numbers), found)
	}
}

// One request for all keys.
func natsMultiGetter(server connection) getter {
	c := newNatsClient(server)
	var body []byte
	return func(numbers []int, found func([]byte)) error {
		body = append(body[:0], `{"multi_last":[`...)
		for _, number := range numbers {
			body = append(appendKey(append(append(body, '"'), c.keySubject...), number), `",`...)
		}
		body = append(body[:len(body)-1], "]}"...)
		c.request("$JS.API.DIRECT.GET.KV_"+*topic, nil, body)
		return c.exchange(len(numbers)+1, found)
	}
}
