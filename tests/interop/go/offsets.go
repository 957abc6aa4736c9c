// Reads a group's offsets from the broker. The Go client cannot do that: it answers from its own cache.
package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

const queryConsumerOffset = 14

type header struct {
	Code   int               `json:"code"`
	Remark string            `json:"remark,omitempty"`
	Fields map[string]string `json:"extFields"`
}

// awaitCommit returns when the broker has an offset of the case's group beyond the message.
func (t *trial) awaitCommit(message *primitive.MessageExt) error {
	for t.ctx.Err() == nil {
		offset, err := t.committedOffset(message.Queue.QueueId)
		if err != nil || offset > message.QueueOffset {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("%s was consumed, and never committed", message.Body)
}

// committedOffset asks the broker for the offset of the case's group in one queue.
func (t *trial) committedOffset(queue int) (int64, error) {
	fields := map[string]string{"consumerGroup": t.name, "topic": t.name, "queueId": strconv.Itoa(queue)}
	request, err := json.Marshal(header{Code: queryConsumerOffset, Fields: fields})
	if err != nil {
		return 0, err
	}
	connection, err := net.Dial("tcp", t.broker)
	if err != nil {
		return 0, err
	}
	defer connection.Close()
	if err := connection.SetDeadline(time.Now().Add(patience)); err != nil {
		return 0, err
	}
	sizes := struct{ Frame, Header uint32 }{uint32(4 + len(request)), uint32(len(request))}
	if err := binary.Write(connection, binary.BigEndian, sizes); err != nil {
		return 0, err
	}
	if _, err := connection.Write(request); err != nil {
		return 0, err
	}
	if err := binary.Read(connection, binary.BigEndian, &sizes); err != nil {
		return 0, err
	}
	var answer header
	if err := json.NewDecoder(io.LimitReader(connection, int64(sizes.Header))).Decode(&answer); err != nil {
		return 0, err
	}
	if answer.Code != 0 {
		return 0, fmt.Errorf("the query of an offset got code %d: %s", answer.Code, answer.Remark)
	}
	return strconv.ParseInt(answer.Fields["offset"], 10, 64)
}
