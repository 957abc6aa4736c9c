package shop;

import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.MessagingException;
import org.springframework.stereotype.Service;

/** Places orders and bills them. Spring Boot reads the name servers from ROCKETMQ_NAME_SERVER. */
@SpringBootApplication
public class Shop {
    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @Service
    @RocketMQMessageListener(topic = "orders", consumerGroup = "billing")
    public static class Billing implements RocketMQListener<String> {
        public void onMessage(String order) {
            System.out.println("billed " + order);
        }
    }

    @Bean
    ApplicationRunner place(RocketMQTemplate template) {
        return arguments -> {
            while (true) {
                String order = "order-" + System.currentTimeMillis();
                try {
                    template.convertAndSend("orders", order);
                    System.out.println("placed " + order);
                } catch (MessagingException error) {
                    System.out.println("refused " + order);
                }
                Thread.sleep(100);
            }
        };
    }
}
