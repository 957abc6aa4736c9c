// Does what ../../grpc_clients/rounds.py does, with the official Go client of the remoting protocol. That client talks to
// name servers and brokers, not to a proxy.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const pause = 500 * time.Millisecond

var nameServers = primitive.NewPassthroughResolver(strings.Split(os.Getenv("NAMESRV_ADDR"), ";"))

// decider ends a transaction as the start of its body says; "asked" is left to the check-back.
type decider struct{}

func (d decider) ExecuteLocalTransaction(message *primitive.Message) primitive.LocalTransactionState {
	if strings.HasPrefix(string(message.Body), "asked") {
		return primitive.UnkonwnState
	}
	return decision(message.Body)
}

func (d decider) CheckLocalTransaction(message *primitive.MessageExt) primitive.LocalTransactionState {
	return decision(message.Body)
}

func decision(body []byte) primitive.LocalTransactionState {
	if strings.HasPrefix(string(body), "rollback") {
		return primitive.RollbackMessageState
	}
	return primitive.CommitMessageState
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func consume(topic string) {
	group := topic + "-readers"
	reader, err := rocketmq.NewPushConsumer(
		consumer.WithNsResolver(nameServers), consumer.WithGroupName(group), consumer.WithInstance(group),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithConsumerOrder(topic == "ordered"),
	)
	must(err)
	must(reader.Subscribe(topic, consumer.MessageSelector{},
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, message := range messages {
				fmt.Printf("received %s %d\n", message.Body, time.Now().UnixMilli())
			}
			return consumer.ConsumeSuccess, nil
		}))
	must(reader.Start())
}

type sender func(*primitive.Message) (*primitive.SendResult, error)

// send repeats until the broker answers SEND_OK.
func send(via sender, topic, body string, properties map[string]string) {
	for {
		message := primitive.NewMessage(topic, []byte(body))
		for name, value := range properties {
			message.WithProperty(name, value)
		}
		result, err := via(message)
		if err == nil && result.Status == primitive.SendOK {
			fmt.Println("sent", body)
			return
		}
		fmt.Printf("failed %s: %v %v\n", body, err, result)
		time.Sleep(pause)
	}
}

func main() {
	rlog.SetLogLevel("fatal")
	plain, err := rocketmq.NewProducer(
		producer.WithNsResolver(nameServers), producer.WithGroupName("writers"), producer.WithInstanceName("writers"),
		producer.WithQueueSelector(producer.NewHashQueueSelector()),
	)
	must(err)
	must(plain.Start())
	transactional, err := rocketmq.NewTransactionProducer(decider{},
		producer.WithNsResolver(nameServers), producer.WithGroupName("deciders"), producer.WithInstanceName("deciders"),
	)
	must(err)
	must(transactional.Start())
	directly := func(message *primitive.Message) (*primitive.SendResult, error) {
		return plain.SendSync(context.Background(), message)
	}
	inTransaction := func(message *primitive.Message) (*primitive.SendResult, error) {
		result, err := transactional.SendMessageInTransaction(context.Background(), message)
		if err != nil {
			return nil, err
		}
		return result.SendResult, nil
	}
	for _, topic := range []string{"normal", "ordered", "delayed", "transactional"} {
		consume(topic)
	}
	for number := 1; ; number++ {
		send(directly, "normal", fmt.Sprintf("normal-%d", number), nil)
		for step := 0; step < 3; step++ {
			body := fmt.Sprintf("ordered-%d-%d", number, step)
			send(directly, "ordered", body, map[string]string{primitive.PropertyShardingKey: "one"})
		}
		due := strconv.FormatInt((time.Now().Unix()+3)*1000, 10)
		send(directly, "delayed", fmt.Sprintf("delayed-%d-%s", number, due), map[string]string{"TIMER_DELIVER_MS": due})
		for _, end := range []string{"commit", "rollback", "asked"} {
			send(inTransaction, "transactional", fmt.Sprintf("%s-%d", end, number), nil)
		}
		fmt.Println("round", number)
		time.Sleep(pause)
	}
}
