// `shop place` sends orders, and `shop bill` handles them. sarama has its default settings: it waits only for the
// leader, and a new group begins at the newest offset. SAFE=1 waits for all replicas, and begins at the oldest offset.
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

	"github.com/IBM/sarama"
)

const topic = "orders"

var (
	brokers   = strings.Split(os.Getenv("KAFKA_BROKERS"), ",")
	safe      = os.Getenv("SAFE") == "1"
	shop      = cmp.Or(os.Getenv("SHOP"), "order")
	workMs, _ = strconv.Atoi(cmp.Or(os.Getenv("WORK_MS"), "20"))
)

func place() {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true // a SyncProducer demands it
	if safe {
		config.Producer.RequiredAcks = sarama.WaitForAll
	}
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		log.Fatal(err)
	}
	started := time.Now().UnixMilli() // keeps the keys unique over restarts
	for number := 1; ; number++ {
		order := fmt.Sprintf("%s-%d-%d", shop, started, number)
		message := &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(order)}
		if _, _, err := producer.SendMessage(message); err != nil {
			log.Println("failed:", err)
		} else {
			fmt.Println("placed", order)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

type billing struct{}

func (billing) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (billing) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (billing) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for order := range claim.Messages() {
		time.Sleep(time.Duration(workMs) * time.Millisecond)
		fmt.Println("billed", string(order.Value))
		session.MarkMessage(order, "")
	}
	return nil
}

func bill() {
	config := sarama.NewConfig()
	if safe {
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
	}
	group, err := sarama.NewConsumerGroup(brokers, "billing-"+shop, config)
	if err != nil {
		log.Fatal(err)
	}
	for { // Consume returns at each rebalance
		if err := group.Consume(context.Background(), []string{topic}, billing{}); err != nil {
			log.Println("failed:", err)
			time.Sleep(time.Second)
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
