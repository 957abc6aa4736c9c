package shop;

import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQPushConsumerLifecycleListener;
import org.springframework.context.annotation.Profile;
import org.springframework.stereotype.Service;

@Service
@Profile("bill")
@RocketMQMessageListener(topic = Shop.TOPIC, consumerGroup = "billing-${SHOP:order}")
public class Billing implements RocketMQListener<String>, RocketMQPushConsumerLifecycleListener {
    private static final long WORK_MS = Long.parseLong(System.getenv().getOrDefault("WORK_MS", "20"));

    @Override
    public void prepareStart(DefaultMQPushConsumer consumer) {
        if (Shop.SAFE) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }
    }

    @Override
    public void onMessage(String order) {
        try {
            Thread.sleep(WORK_MS);
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(interruption); // the order is delivered again
        }
        System.out.println("billed " + order);
    }
}
