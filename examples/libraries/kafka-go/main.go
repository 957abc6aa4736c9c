// `shop place` sends orders, and `shop bill` handles them. kafka-go has its default settings: a Writer waits for no
// broker, and ReadMessage commits before it returns. SAFE=1 waits for all replicas, and commits after the handling.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/kafka-go"
)

const topic = "orders"

// A call waits a second for its batch to fill, so each call carries several orders.
const ordersPerCall = 10

var (
	brokers   = strings.Split(os.Getenv("KAFKA_BROKERS"), ",")
	safe      = os.Getenv("SAFE") == "1"
	shop      = cmp.Or(os.Getenv("SHOP"), "order")
	workMs, _ = strconv.Atoi(cmp.Or(os.Getenv("WORK_MS"), "20"))
)

func place() {
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Topic: topic}
	if safe {
		writer.RequiredAcks = kafka.RequireAll
	}
	started := time.Now().UnixMilli() // keeps the keys unique over restarts
	for first := 1; ; first += ordersPerCall {
		var orders []kafka.Message
		for number := first; number < first+ordersPerCall; number++ {
			orders = append(orders, kafka.Message{Value: fmt.Appendf(nil, "%s-%d-%d", shop, started, number)})
		}
		if err := writer.WriteMessages(context.Background(), orders...); err != nil {
			log.Println("failed:", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		for _, order := range orders {
			fmt.Println("placed", string(order.Value))
		}
	}
}

func bill() {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, Topic: topic, GroupID: "billing-" + shop})
	next := reader.ReadMessage
	if safe {
		next = reader.FetchMessage
	}
	for {
		order, err := next(context.Background())
		if err != nil {
			log.Println("failed:", err)
			continue
		}
		time.Sleep(time.Duration(workMs) * time.Millisecond)
		fmt.Println("billed", string(order.Value))
		if safe {
			if err := reader.CommitMessages(context.Background(), order); err != nil {
				log.Println("failed:", err)
			}
		}
	}
}

func main() {
	switch strings.Join(os.Args[1:], " ") {
	case "place":
		place()
	case "bill":
		bill()
	default:
		log.Fatal("usage: shop place|bill")
	}
}
