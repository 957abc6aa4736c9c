// `shop place` sends orders, and `shop bill` handles them. rocketmq-client-go has its default settings, and an order
// counts as placed if SendSync returns no error. SAFE=1 also demands SendOK, and begins a new group at the first offset.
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

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const topic = "orders"

var (
	nameServers = strings.Split(os.Getenv("NAMESRV_ADDR"), ";")
	safe        = os.Getenv("SAFE") == "1"
	shop        = cmp.Or(os.Getenv("SHOP"), "order")
	workMs, _   = strconv.Atoi(cmp.Or(os.Getenv("WORK_MS"), "20"))
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func place() {
	sender, err := rocketmq.NewProducer(producer.WithNameServer(nameServers))
	check(err)
	check(sender.Start())
	started := time.Now().UnixMilli() // keeps the keys unique over restarts
	for number := 1; ; number++ {
		order := fmt.Sprintf("%s-%d-%d", shop, started, number)
		result, err := sender.SendSync(context.Background(), primitive.NewMessage(topic, []byte(order)))
		switch {
		case err != nil:
			log.Println("failed:", err)
		case safe && result.Status != primitive.SendOK:
			log.Println("failed: status", result.Status)
		default:
			fmt.Println("placed", order)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func handle(_ context.Context, orders ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	for _, order := range orders {
		time.Sleep(time.Duration(workMs) * time.Millisecond)
		fmt.Println("billed", string(order.Body))
	}
	return consumer.ConsumeSuccess, nil
}

func bill() {
	options := []consumer.Option{consumer.WithNameServer(nameServers), consumer.WithGroupName("billing-" + shop)}
	if safe {
		options = append(options, consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	}
	receiver, err := rocketmq.NewPushConsumer(options...)
	check(err)
	check(receiver.Subscribe(topic, consumer.MessageSelector{}, handle))
	check(receiver.Start())
	select {}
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
