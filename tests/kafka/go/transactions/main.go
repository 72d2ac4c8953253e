// franz-go and sarama behind the commands of tests/faults/drivers.py.
//
//	transactions franz-go|sarama BOOTSTRAP_SERVERS
//	transactions create BOOTSTRAP_SERVERS TOPIC...
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

const linger = 500 * time.Millisecond

type library interface {
	init(id string, timeout time.Duration) error
	begin() error
	send(topic string, values []string) error
	end(commit bool) error
	// follow delivers the values of partitions 0 and 1 until the context ends.
	follow(ctx context.Context, topic string, committed bool, values chan<- string) error
	copy(id, from, to string, count int, commit bool) error
}

func number(text string) int {
	parsed, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return parsed
}

func partitionOf(value string) int32 {
	return int32(number(strings.Split(value, ":")[0]))
}

func read(client library, topic string, committed bool, awaited []string) (string, error) {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	values, failed := make(chan string, 1000), make(chan error, 1)
	go func() { failed <- client.follow(ctx, topic, committed, values) }()
	var seen []string
	var quiet <-chan time.Time
	for {
		select {
		case value := <-values:
			seen = append(seen, value)
			if awaited = slices.DeleteFunc(awaited, func(one string) bool { return one == value }); len(awaited) == 0 {
				quiet = time.After(linger)
			}
		case err := <-failed:
			return "", err
		case <-quiet:
			return strings.Join(seen, " "), nil
		}
	}
}

func run(client library, words []string) (string, error) {
	switch words[0] {
	case "init":
		return "", client.init(words[1], time.Duration(number(words[2]))*time.Millisecond)
	case "begin":
		return "", client.begin()
	case "send":
		return "", client.send(words[1], words[2:])
	case "commit", "abort":
		return "", client.end(words[0] == "commit")
	case "read":
		return read(client, words[1], words[2] == "read_committed", words[3:])
	case "copy":
		return "", client.copy(words[1], words[2], words[3], number(words[4]), words[5] == "commit")
	}
	return "", fmt.Errorf("unknown command %q", words[0])
}

func main() {
	brokers := strings.Split(os.Args[2], ",")
	if os.Args[1] == "create" {
		if err := create(brokers, os.Args[3:]); err != nil {
			log.Fatal(err)
		}
		return
	}
	client := map[string]library{"franz-go": &franz{brokers: brokers}, "sarama": &shopify{brokers: brokers}}[os.Args[1]]
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if result, err := run(client, strings.Fields(lines.Text())); err != nil {
			fmt.Println("error", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("ok", result)
		}
	}
}
