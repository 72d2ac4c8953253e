// Confluent's Go serializer and deserializer for the types of a descriptor set.
//
//	exchange URL DESCRIPTORS TOPIC write TYPE JSON  prints the record in hexadecimal
//	exchange URL DESCRIPTORS TOPIC read HEX         prints the type that the registry's schema selects, and the value
package main

import (
	"encoding/hex"
	"fmt"
	"os"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func main() {
	var set descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(must(os.ReadFile(os.Args[2])), &set))
	types := dynamicpb.NewTypes(must(protodesc.NewFiles(&set)))
	create := func(name string) proto.Message {
		return must(types.FindMessageByName(protoreflect.FullName(name))).New().Interface()
	}
	client, topic := must(schemaregistry.NewClient(schemaregistry.NewConfig(os.Args[1]))), os.Args[3]
	if os.Args[4] == "write" {
		message := create(os.Args[5])
		check(protojson.Unmarshal([]byte(os.Args[6]), message))
		serializer := must(protobuf.NewSerializer(client, serde.ValueSerde, protobuf.NewSerializerConfig()))
		fmt.Println(hex.EncodeToString(must(serializer.Serialize(topic, message))))
		return
	}
	deserializer := must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig()))
	deserializer.MessageFactory = func(_ string, name string) (interface{}, error) { return create(name), nil }
	message := must(deserializer.Deserialize(topic, must(hex.DecodeString(os.Args[5])))).(proto.Message)
	fmt.Println(proto.MessageName(message), string(must(protojson.Marshal(message))))
}
