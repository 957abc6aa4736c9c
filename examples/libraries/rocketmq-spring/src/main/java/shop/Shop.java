package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/**
 * `java -jar shop.jar place` sends orders, and `java -jar shop.jar bill` handles them. rocketmq-spring has its default
 * settings: convertAndSend discards the SendStatus, and a new group begins at the last offset. SAFE=1 demands SEND_OK,
 * and begins at the first offset.
 */
@SpringBootApplication
public class Shop {
    static final String TOPIC = "orders";
    static final boolean SAFE = "1".equals(System.getenv("SAFE"));
    static final String NAME = System.getenv().getOrDefault("SHOP", "order");

    public static void main(String[] arguments) {
        SpringApplication application = new SpringApplication(Shop.class);
        application.setAdditionalProfiles(arguments[0]);
        application.run(arguments);
    }
}
