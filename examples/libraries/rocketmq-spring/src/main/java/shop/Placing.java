package shop;

import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.CommandLineRunner;
import org.springframework.context.annotation.Profile;
import org.springframework.messaging.MessagingException;
import org.springframework.stereotype.Service;

@Service
@Profile("place")
public class Placing implements CommandLineRunner {
    private final RocketMQTemplate template;

    Placing(RocketMQTemplate template) {
        this.template = template;
    }

    @Override
    public void run(String... arguments) throws InterruptedException {
        long started = System.currentTimeMillis(); // keeps the keys unique over restarts
        for (int number = 1; ; number++) {
            String order = Shop.NAME + "-" + started + "-" + number;
            try {
                send(order);
                System.out.println("placed " + order);
            } catch (MessagingException error) {
                System.out.println("failed: " + error.getMessage());
            }
            Thread.sleep(50);
        }
    }

    private void send(String order) {
        if (!Shop.SAFE) {
            template.convertAndSend(Shop.TOPIC, order);
            return;
        }
        SendStatus status = template.syncSend(Shop.TOPIC, order).getSendStatus();
        if (status != SendStatus.SEND_OK) {
            throw new MessagingException("status " + status);
        }
    }
}
