// The load of benches/kinesis: JSON over HTTP/1.1 as boto3 sends it, or CBOR over HTTP/2 as the Java SDK does.
package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"slices"
)

type record struct {
	PartitionKey string
	Data         []byte
}

func key(index int) string { return fmt.Sprintf("key%05d", index) }

// cborText encodes a string of less than 24 bytes.
func cborText(text string) []byte { return append([]byte{0x60 | byte(len(text))}, text...) }

func cborRequest(records []record) []byte {
	object, array, end, data := []byte{0xbf}, []byte{0x9f}, []byte{0xff}, []byte{0x58, messageBytes}
	body := slices.Concat(object, cborText("StreamName"), cborText(*topic), cborText("Records"), array)
	for _, one := range records {
		body = append(body, slices.Concat(object, cborText("PartitionKey"), cborText(one.PartitionKey), cborText("Data"), data, one.Data, end)...)
	}
	return slices.Concat(body, end, end)
}

// putRecords discards the responses. paired.py detects failed entries by the high watermark.
func putRecords() func() {
	records := make([]record, *batch)
	for index := range records {
		records[index] = record{key(index), make([]byte, messageBytes)}
		rand.Read(records[index].Data)
	}
	body, err := json.Marshal(map[string]any{"StreamName": *topic, "Records": records})
	check(err)
	contentType, transport := "application/x-amz-json-1.1", &http.Transport{MaxIdleConnsPerHost: callsInFlight}
	if *mode == "put-cbor" {
		body, contentType, transport.Protocols = cborRequest(records), "application/x-amz-cbor-1.1", new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	return func() {
		request, err := http.NewRequest(http.MethodPost, "http://"+*address, bytes.NewReader(body))
		check(err)
		request.Header = http.Header{"Content-Type": {contentType}, "X-Amz-Target": {"Kinesis_20131202.PutRecords"}}
		response, err := transport.RoundTrip(request)
		check(err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			message, _ := io.ReadAll(response.Body)
			log.Fatalf("%s: %q", response.Status, message)
		}
		_, err = io.Copy(io.Discard, response.Body)
		check(err)
	}
}
