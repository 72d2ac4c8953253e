// Repeats one request of HTTP/1.1, and counts the records in its responses.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var (
	path      = flag.String("path", "", "request: with its query; it is a POST with -value, and otherwise a GET")
	headers   = flag.String("headers", "Content-Type: application/json", "request: separated by |; {number} in them is unique")
	marker    = flag.String("marker", "", "request: a response has this text once for each of at most -per-call records")
	nextField = flag.String("next", "", "request: this field of a response replaces {next} in the following path and body")
	firstPage = flag.String("first", "", "request: the value of {next} at first, and after an empty page")
)

func requestHead(method, path string) string {
	return fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\n%s\r\n", method, path, *address, strings.ReplaceAll(*headers, "|", "\r\n"))
}

func appendBody(head []byte, body string) []byte {
	return append(fmt.Appendf(head, "Content-Length: %d\r\n\r\n", len(body)), body...)
}

// Appends the body of a response that must have status 200.
func appendResponse(body []byte, server connection) []byte {
	line, err := server.reader.ReadSlice('\n')
	check(err)
	isOk := bytes.HasPrefix(line, []byte("HTTP/1.1 200"))

	size := -1
	for len(line) > 2 {
		line, err = server.reader.ReadSlice('\n')
		check(err)
		if name, _, _ := bytes.Cut(line, []byte(":")); bytes.EqualFold(name, []byte("content-length")) {
			size, _ = lastNumber(line[:len(line)-2])
		}
	}

	if size >= 0 {
		body = slices.Grow(body, size)[:size]
		_, err = io.ReadFull(server.reader, body)
	} else if body, err = io.ReadAll(httputil.NewChunkedReader(server.reader)); err == nil {
		// The empty trailer.
		_, err = server.reader.Discard(2)
	}
	check(err)
	if !isOk {
		log.Fatalf("a request has failed: %s", body)
	}
	return body
}

// The text of a JSON field whose value is a number, or a string without escapes.
func fieldOf(document []byte, name string) string {
	start := bytes.LastIndex(document, []byte(`"`+name+`":`))
	if start < 0 {
		log.Fatalf("a response has no %s: %.200s", name, document)
	}
	value := document[start+len(name)+3:]
	return string(bytes.Trim(value[:bytes.IndexAny(value, ",}")], `"`))
}

func requestLoad() any {
	method := "GET"
	if fixedValue != nil {
		method = "POST"
	}
	head, body, text := requestHead(method, *path), string(fixedValue), []byte(*marker)

	var sent, total atomic.Int64
	end := endOfLoad()
	elapsed := concurrently(*callers, func(server connection) {
		var request, response []byte
		for next := *firstPage; time.Now().Before(end); {
			number := strconv.FormatInt(end.UnixNano()+sent.Add(1), 10)
			request = append(request[:0], strings.Replace(strings.Replace(head, "{next}", next, 1), "{number}", number, 1)...)
			request = appendBody(request, strings.Replace(body, "{next}", next, 1))
			_, err := server.Write(request)
			check(err)
			response = appendResponse(response[:0], server)

			// Only a page may be short.
			count := bytes.Count(response, text)
			switch {
			case *isUnchecked:
				count = *keysPerCall
			case count > *keysPerCall, count < *keysPerCall && (*nextField == "" || next == *firstPage && count == 0):
				log.Fatalf("a response has %d records instead of %d: %.200s", count, *keysPerCall, response)
			case count == 0:
				next = *firstPage
			case *nextField != "":
				next = fieldOf(response, *nextField)
			}
			total.Add(int64(count))
		}
	})
	return map[string]float64{"seconds": elapsed, "records": float64(total.Load())}
}
