// Drives RocketMQ's Go client through its ways of sending and consuming: one JSON line for each case.
//
//	go run . NAMESRV BROKER
//
// Each case has a topic and a group of its own, named as the case; they run side by side. The topics, and `%RETRY%GROUP`
// for the cases that consume again, must exist: this client looks for new ones only every 30 s.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const (
	patience = 300 * time.Second
	many     = 20
)

var (
	everything = consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}
	keys       = primitive.Credentials{AccessKey: "RocketMQ", SecretKey: "12345678"}
)

// trial is one case with the cluster that it runs on.
type trial struct {
	name    string
	servers []string
	broker  string
	ctx     context.Context
}

type act func(*primitive.MessageExt) consumer.ConsumeResult

func taken(*primitive.MessageExt) consumer.ConsumeResult { return consumer.ConsumeSuccess }

var cases = map[string]func(*trial) error{
	"send-sync":   func(t *trial) error { return t.there(t.sync()) },
	"send-async":  func(t *trial) error { return t.there(t.async()) },
	"send-oneway": func(t *trial) error { return t.there(t.oneWay()) },
	"send-batch":  func(t *trial) error { return t.there(t.batch()) },
	"send-selector": func(t *trial) error {
		return t.there(t.sync(producer.WithQueueSelector(producer.NewHashQueueSelector())))
	},
	"send-compressed": func(t *trial) error {
		return t.there(t.sync(producer.WithCompressMsgBodyOverHowmuch(1), producer.WithCompressLevel(5)))
	},
	"send-vip-channel": func(t *trial) error { return t.there(t.sync(producer.WithVIPChannel(true))) },
	"send-signed":      func(t *trial) error { return t.there(t.sync(producer.WithCredentials(keys))) },
	"send-traced": func(t *trial) error {
		resolver := primitive.NewPassthroughResolver(t.servers)
		return t.there(t.sync(producer.WithTrace(&primitive.TraceConfig{Access: primitive.Local, Resolver: resolver})))
	},
	"push-members":      (*trial).members,
	"push-orderly":      (*trial).orderly,
	"push-broadcasting": (*trial).broadcasting,
	"push-tags":         (*trial).tags,
	"push-namespace":    (*trial).namespace,
	"push-resume":       (*trial).resume,
	"retry":             (*trial).retry,
	"retry-dlq":         (*trial).deadLetter,
	"delay-level":       (*trial).delay,
	"pull-subscribe":    (*trial).poll,
	"pull-from":         (*trial).pullFrom,
	"admin":             (*trial).administer,
	"transactions":      (*trial).transaction,
	"error-too-large":   (*trial).tooLarge,
}

func main() {
	rlog.SetLogLevel("error")
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var lines sync.Mutex
	var running sync.WaitGroup
	for name, run := range cases {
		running.Add(1)
		go func() {
			defer running.Done()
			err := run(&trial{name, []string{os.Args[1]}, os.Args[2], ctx})
			told := map[string]any{"case": name, "ok": err == nil, "value": fmt.Sprint(err)}
			lines.Lock()
			defer lines.Unlock()
			_ = json.NewEncoder(os.Stdout).Encode(told)
		}()
	}
	running.Wait()
}

// --- sending

func bodies(count int) []string {
	found := make([]string, count)
	for i := range found {
		found[i] = fmt.Sprintf("message-%03d", i)
	}
	return found
}

func (t *trial) message(body string) *primitive.Message {
	return primitive.NewMessage(t.name, []byte(body)).WithKeys([]string{body}).WithShardingKey(body[len(body)-1:])
}

func (t *trial) producer(options ...producer.Option) (rocketmq.Producer, error) {
	usual := []producer.Option{
		producer.WithNsResolver(primitive.NewPassthroughResolver(t.servers)),
		producer.WithGroupName("producers-" + t.name),
		producer.WithInstanceName("producers-" + t.name),
		producer.WithSendMsgTimeout(30 * time.Second),
		producer.WithRetry(0),
	}
	made, err := rocketmq.NewProducer(append(usual, options...)...)
	if err != nil {
		return nil, err
	}
	return made, made.Start()
}

func stored(result *primitive.SendResult, err error) error {
	if err == nil && result.Status != primitive.SendOK {
		return fmt.Errorf("status %d", result.Status)
	}
	return err
}

func (t *trial) sync(options ...producer.Option) error {
	sender, err := t.producer(options...)
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	for _, body := range bodies(many) {
		if err := stored(sender.SendSync(t.ctx, t.message(body))); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) async() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	answers := make(chan error, many)
	answered := func(_ context.Context, result *primitive.SendResult, err error) { answers <- stored(result, err) }
	for _, body := range bodies(many) {
		if err := sender.SendAsync(t.ctx, answered, t.message(body)); err != nil {
			return err
		}
	}
	for range many {
		if err := <-answers; err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) oneWay() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	for _, body := range bodies(many) {
		if err := sender.SendOneWay(t.ctx, t.message(body)); err != nil {
			return err
		}
	}
	_, err = t.receive(many, everything, taken) // before its connection closes
	return err
}

func (t *trial) batch() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	var all []*primitive.Message
	for _, body := range bodies(many) {
		all = append(all, t.message(body))
	}
	return stored(sender.SendSync(t.ctx, all...))
}

// --- consuming

func (t *trial) consumer(group, instance string, selector consumer.MessageSelector, do act, options ...consumer.Option) (rocketmq.PushConsumer, error) {
	usual := []consumer.Option{
		consumer.WithNsResolver(primitive.NewPassthroughResolver(t.servers)),
		consumer.WithGroupName(group),
		consumer.WithInstance(instance),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	}
	made, err := rocketmq.NewPushConsumer(append(usual, options...)...)
	if err != nil {
		return nil, err
	}
	each := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		return do(messages[0]), nil // one at a time, unless told otherwise
	}
	if err := made.Subscribe(t.name, selector, each); err != nil {
		return nil, err
	}
	return made, made.Start()
}

// receive starts a member of the case's group, and returns what it gets until it took so many.
func (t *trial) receive(count int, selector consumer.MessageSelector, do act, options ...consumer.Option) ([]*primitive.MessageExt, error) {
	got := make(chan *primitive.MessageExt, 10*many)
	member, err := t.consumer(t.name, t.name, selector, func(message *primitive.MessageExt) consumer.ConsumeResult {
		result := do(message)
		got <- message
		return result
	}, options...)
	if err != nil {
		return nil, err
	}
	defer member.Shutdown()
	return t.take(got, count)
}

func (t *trial) take(got <-chan *primitive.MessageExt, count int) ([]*primitive.MessageExt, error) {
	var found []*primitive.MessageExt
	for len(found) < count {
		select {
		case message := <-got:
			found = append(found, message)
		case <-t.ctx.Done():
			return nil, fmt.Errorf("%d of %d messages came", len(found), count)
		}
	}
	return found, nil
}

func same(got []*primitive.MessageExt, wanted []string) error {
	var found []string
	for _, message := range got {
		found = append(found, string(message.Body))
	}
	slices.Sort(found)
	if !slices.Equal(found, wanted) {
		return fmt.Errorf("got %v", found)
	}
	return nil
}

// there says whether what was sent, if it was, is there, each message once.
func (t *trial) there(err error) error {
	if err != nil {
		return err
	}
	got := make(chan *primitive.MessageExt, 10*many)
	member, err := t.consumer("again-"+t.name, "again-"+t.name, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
		got <- message
		return consumer.ConsumeSuccess
	})
	if err != nil {
		return err
	}
	defer member.Shutdown()
	found, err := t.take(got, many)
	if err != nil {
		return err
	}
	return same(found, bodies(many))
}

// members: two share the queues, so that each gets some messages and nobody gets another's.
func (t *trial) members() error {
	got := [2]chan *primitive.MessageExt{make(chan *primitive.MessageExt, 10*many), make(chan *primitive.MessageExt, 10*many)}
	for i := range got {
		name := fmt.Sprintf("%s-%d", t.name, i)
		member, err := t.consumer(t.name, name, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
			got[i] <- message
			return consumer.ConsumeSuccess
		})
		if err != nil {
			return err
		}
		defer member.Shutdown()
	}
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	for len(got[0]) == 0 || len(got[1]) == 0 { // until both have a share
		if t.ctx.Err() != nil {
			return fmt.Errorf("one member has %d messages, the other %d", len(got[0]), len(got[1]))
		}
		if err := stored(sender.SendSync(t.ctx, t.message("message-000"))); err != nil {
			return err
		}
	}
	return nil
}

// orderly: the messages of each queue come in their order, also when one is refused at first.
func (t *trial) orderly() error {
	if err := t.sync(producer.WithQueueSelector(producer.NewHashQueueSelector())); err != nil {
		return err
	}
	refused := false
	var guard sync.Mutex
	got, err := t.receive(many+1, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
		guard.Lock()
		defer guard.Unlock()
		if !refused {
			refused = true
			return consumer.SuspendCurrentQueueAMoment
		}
		return consumer.ConsumeSuccess
	}, consumer.WithConsumerOrder(true))
	if err != nil {
		return err
	}
	last := map[int]int64{}
	repeated := 0
	for _, message := range got {
		before, known := last[message.Queue.QueueId]
		switch {
		case known && message.QueueOffset == before:
			repeated++
		case known && message.QueueOffset != before+1:
			return fmt.Errorf("queue %d: %d after %d", message.Queue.QueueId, message.QueueOffset, before)
		}
		last[message.Queue.QueueId] = message.QueueOffset
	}
	if repeated != 1 {
		return fmt.Errorf("%d messages came twice", repeated)
	}
	return nil
}

func (t *trial) broadcasting() error {
	if err := t.sync(); err != nil {
		return err
	}
	for i := range 2 {
		got := make(chan *primitive.MessageExt, 10*many)
		member, err := t.consumer(t.name, fmt.Sprintf("%s-%d", t.name, i), everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
			got <- message
			return consumer.ConsumeSuccess
		}, consumer.WithConsumerModel(consumer.BroadCasting))
		if err != nil {
			return err
		}
		defer member.Shutdown()
		found, err := t.take(got, many)
		if err != nil {
			return err
		}
		if err := same(found, bodies(many)); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) tags() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	for i, body := range bodies(many) {
		if err := stored(sender.SendSync(t.ctx, t.message(body).WithTag([]string{"red", "green", "blue"}[i%3]))); err != nil {
			return err
		}
	}
	got, err := t.receive(13, consumer.MessageSelector{Type: consumer.TAG, Expression: "red || blue"}, taken)
	for _, message := range got {
		if message.GetTags() == "green" {
			return errors.New("a green one came")
		}
	}
	return err
}

func (t *trial) namespace() error {
	if err := t.sync(producer.WithNamespace("space"), producer.WithCredentials(keys)); err != nil {
		return err
	}
	got, err := t.receive(many, everything, taken, consumer.WithNamespace("space"), consumer.WithCredentials(keys))
	if err != nil {
		return err
	}
	return same(got, bodies(many))
}

// resume: a member that returns goes on where it was.
func (t *trial) resume() error {
	if err := t.sync(); err != nil {
		return err
	}
	if err := t.consumeAll(); err != nil {
		return err
	}
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	if err := stored(sender.SendSync(t.ctx, t.message("after"))); err != nil {
		return err
	}
	got, err := t.receive(1, everything, taken)
	if err != nil {
		return err
	}
	return same(got, []string{"after"})
}

// consumeAll lets a member consume all messages, and returns when the broker has its offsets. The commits of Shutdown
// do not suffice: the client closes the connection without reading their answers, and the reset can discard them.
func (t *trial) consumeAll() error {
	got := make(chan *primitive.MessageExt, 10*many)
	member, err := t.consumer(t.name, t.name, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
		got <- message
		return consumer.ConsumeSuccess
	})
	if err != nil {
		return err
	}
	defer member.Shutdown()
	messages, err := t.take(got, many)
	if err != nil {
		return err
	}
	for _, message := range messages {
		if err := t.awaitCommit(message); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) retry() error {
	if err := t.sync(); err != nil {
		return err
	}
	got, err := t.receive(2*many, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
		if message.ReconsumeTimes == 0 {
			return consumer.ConsumeRetryLater
		}
		return consumer.ConsumeSuccess
	})
	for _, message := range got {
		if message.Topic != t.name {
			return fmt.Errorf("it came back in the topic %s", message.Topic)
		}
	}
	return err
}

// deadLetter: after the last time a message is given up; who runs this looks for it.
func (t *trial) deadLetter() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	if err := stored(sender.SendSync(t.ctx, t.message("hopeless"))); err != nil {
		return err
	}
	got := make(chan *primitive.MessageExt, many)
	member, err := t.consumer(t.name, t.name, everything, func(message *primitive.MessageExt) consumer.ConsumeResult {
		got <- message
		return consumer.ConsumeRetryLater
	}, consumer.WithMaxReconsumeTimes(1))
	if err != nil {
		return err
	}
	defer member.Shutdown()
	if _, err := t.take(got, 2); err != nil {
		return err
	}
	topics, err := admin.NewAdmin(admin.WithResolver(primitive.NewPassthroughResolver(t.servers)))
	if err != nil {
		return err
	}
	for t.ctx.Err() == nil {
		all, err := topics.FetchAllTopicList(t.ctx)
		if err != nil {
			return err
		}
		if slices.Contains(all.TopicList, "%DLQ%"+t.name) {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
	return errors.New("there are no dead letters")
}

func (t *trial) delay() error {
	sender, err := t.producer()
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	sent := time.Now()
	if err := stored(sender.SendSync(t.ctx, t.message("later").WithDelayTimeLevel(2))); err != nil {
		return err
	}
	_, err = t.receive(1, everything, taken)
	if waited := time.Since(sent); err == nil && waited < 1999*time.Millisecond { // brokers keep whole milliseconds
		return fmt.Errorf("it came after %s", waited)
	}
	return err
}

// --- pulling

func (t *trial) puller() (rocketmq.PullConsumer, error) {
	return rocketmq.NewPullConsumer(
		consumer.WithNsResolver(primitive.NewPassthroughResolver(t.servers)),
		consumer.WithGroupName(t.name),
		consumer.WithInstance(t.name),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
	)
}

func (t *trial) poll() error {
	if err := t.sync(); err != nil {
		return err
	}
	puller, err := t.puller()
	if err != nil {
		return err
	}
	if err := puller.Subscribe(t.name, everything); err != nil {
		return err
	}
	if err := puller.Start(); err != nil {
		return err
	}
	defer puller.Shutdown()
	var got []*primitive.MessageExt
	for len(got) < many {
		found, err := puller.Poll(t.ctx, patience)
		if err != nil {
			return fmt.Errorf("after %d messages: %w", len(got), err)
		}
		got = append(got, found.GetMsgList()...)
		puller.ACK(t.ctx, found, consumer.ConsumeSuccess)
	}
	return same(got, bodies(many))
}

func (t *trial) pullFrom() error {
	if err := t.sync(); err != nil {
		return err
	}
	puller, err := t.puller()
	if err != nil {
		return err
	}
	if err := puller.Subscribe(t.name, everything); err != nil {
		return err
	}
	if err := puller.Start(); err != nil {
		return err
	}
	defer puller.Shutdown()
	queues, err := puller.GetTopicRouteInfo(t.name)
	if err != nil {
		return err
	}
	var got []*primitive.MessageExt
	for _, queue := range queues {
		begin, err := puller.OffsetForTimestamp(queue, 0)
		if err != nil {
			return err
		}
		found, err := puller.PullFrom(t.ctx, queue, begin, many)
		if err != nil {
			return err
		}
		got = append(got, found.GetMessageExts()...)
	}
	return same(got, bodies(many))
}

// --- the rest

func (t *trial) administer() error {
	tool, err := admin.NewAdmin(admin.WithResolver(primitive.NewPassthroughResolver(t.servers)))
	if err != nil {
		return err
	}
	made := admin.WithTopicCreate("made-by-go")
	if err := tool.CreateTopic(t.ctx, made, admin.WithBrokerAddrCreate(t.broker), admin.WithReadQueueNums(3), admin.WithWriteQueueNums(3)); err != nil {
		return err
	}
	queues, err := tool.FetchPublishMessageQueues(t.ctx, "made-by-go")
	if err != nil {
		return err
	}
	if len(queues) != 3 {
		return fmt.Errorf("it has %d queues", len(queues))
	}
	if _, err := tool.GetAllSubscriptionGroup(t.ctx, t.broker, patience); err != nil {
		return err
	}
	if err := tool.DeleteTopic(t.ctx, admin.WithTopicDelete("made-by-go"), admin.WithBrokerAddrDelete(t.broker), admin.WithNameSrvAddr(t.servers)); err != nil {
		return err
	}
	all, err := tool.FetchAllTopicList(t.ctx)
	if err == nil && slices.Contains(all.TopicList, "made-by-go") {
		return errors.New("it is still there")
	}
	return err
}

// decider ends a transaction as the body of its message says.
type decider struct{}

func (decider) ExecuteLocalTransaction(message *primitive.Message) primitive.LocalTransactionState {
	switch string(message.Body) {
	case "commit":
		return primitive.CommitMessageState
	case "roll back":
		return primitive.RollbackMessageState
	}
	return primitive.UnkonwnState
}

func (decider) CheckLocalTransaction(*primitive.MessageExt) primitive.LocalTransactionState {
	return primitive.CommitMessageState
}

func refused(err error, words string) error {
	if err == nil || !strings.Contains(err.Error(), words) {
		return fmt.Errorf("refused with %v", err)
	}
	return nil
}

func (t *trial) transaction() error {
	sender, err := rocketmq.NewTransactionProducer(decider{},
		producer.WithNsResolver(primitive.NewPassthroughResolver(t.servers)), producer.WithGroupName(t.name), producer.WithInstanceName("producers-"+t.name), producer.WithSendMsgTimeout(30*time.Second), producer.WithRetry(0))
	if err != nil {
		return err
	}
	if err := sender.Start(); err != nil {
		return err
	}
	defer sender.Shutdown()
	for body, immunity := range map[string]string{"roll back": "3600", "commit": "3600", "when asked": "0"} {
		message := t.message(body)
		message.WithProperty("CHECK_IMMUNITY_TIME_IN_SECONDS", immunity)
		if _, err := sender.SendMessageInTransaction(t.ctx, message); err != nil {
			return err
		}
	}
	got, err := t.receive(2, everything, taken)
	if err != nil {
		return err
	}
	return same(got, []string{"commit", "when asked"})
}

func (t *trial) tooLarge() error {
	sender, err := t.producer(producer.WithCompressMsgBodyOverHowmuch(1 << 30))
	if err != nil {
		return err
	}
	defer sender.Shutdown()
	return refused(stored(sender.SendSync(t.ctx, primitive.NewMessage(t.name, make([]byte, 5<<20)))), "13")
}
