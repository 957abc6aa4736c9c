// `shop place` publishes orders to a stream that it creates, and `shop bill` handles them.
// It publishes with Conn.Publish, which waits for no server, unless SAFE=1.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// NATS leaves a request unanswered while it elects a leader. Creating the same stream again is harmless.
func createStream(ctx context.Context, js jetstream.JetStream) (jetstream.Stream, error) {
	for attempt := 1; ; attempt++ {
		stream, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"ORDERS.*"}})
		if !errors.Is(err, context.DeadlineExceeded) || attempt == 5 {
			return stream, err
		}
	}
}

func main() {
	ctx := context.Background()
	connection := must(nats.Connect(os.Getenv("NATS_URL")))
	js := must(jetstream.New(connection))
	stream := must(createStream(ctx, js))
	if os.Args[1] == "bill" {
		consumer := must(stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{Durable: "billing"}))
		must(consumer.Consume(func(message jetstream.Msg) {
			fmt.Println("billed", string(message.Data()))
			message.Ack()
		}))
		select {}
	}
	for number := 1; ; number++ {
		order := fmt.Sprintf("order-%d", number)
		var err error
		if os.Getenv("SAFE") == "1" {
			_, err = js.Publish(ctx, "ORDERS.new", []byte(order))
		} else {
			err = connection.Publish("ORDERS.new", []byte(order))
		}
		if err == nil {
			fmt.Println("placed", order)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
