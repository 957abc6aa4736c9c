package shop;

import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Places orders and bills them. Spring Boot reads the brokers from SPRING_KAFKA_BOOTSTRAP_SERVERS. */
@SpringBootApplication
public class Shop {
    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @KafkaListener(id = "billing", topics = "orders")
    void bill(String order) {
        System.out.println("billed " + order);
    }

    @Bean
    ApplicationRunner place(KafkaTemplate<String, String> template) {
        return arguments -> {
            while (true) {
                String order = "order-" + System.currentTimeMillis();
                template.send("orders", order).thenRun(() -> System.out.println("placed " + order));
                Thread.sleep(100);
            }
        };
    }
}
