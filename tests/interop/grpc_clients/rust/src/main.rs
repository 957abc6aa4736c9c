//! Does what ../rounds.py does, with the official Rust client.
use rocketmq::conf::{ClientOption, ProducerOption, SimpleConsumerOption};
use rocketmq::model::common::{FilterExpression, FilterType};
use rocketmq::model::message::MessageBuilder;
use rocketmq::model::transaction::{Transaction, TransactionResolution};
use rocketmq::{Producer, SimpleConsumer};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const TOPICS: [&str; 4] = ["normal", "ordered", "delayed", "transactional"];
const PAUSE: Duration = Duration::from_millis(500);

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

fn options() -> ClientOption {
    let mut options = ClientOption::default();
    options.set_access_url(std::env::var("ROCKETMQ_ENDPOINTS").unwrap());
    options.set_enable_tls(false);
    options.set_timeout(Duration::from_secs(15));
    options.set_long_polling_timeout(Duration::from_secs(10)); // also the deadline; Apache's proxy needs over 5 s
    options
}

async fn send(producer: &Producer, topic: &str, body: String, end: &str, fields: impl Fn(MessageBuilder) -> MessageBuilder) {
    loop {
        let builder = MessageBuilder::builder().set_topic(topic).set_body(body.clone().into_bytes());
        let message = fields(builder).build().unwrap();
        let result = match end {
            "" => producer.send(message).await.map(drop),
            _ => match producer.send_transaction_message(message).await {
                Ok(transaction) if end == "commit" => transaction.commit().await,
                Ok(transaction) if end == "rollback" => transaction.rollback().await,
                other => other.map(drop),
            },
        };
        match result {
            Ok(()) => return println!("sent {body}"),
            Err(error) => println!("failed {body}: {error}"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn consume(topic: &'static str) {
    let mut settings = SimpleConsumerOption::default();
    settings.set_topics(vec![topic]);
    settings.set_consumer_group(format!("{topic}-readers"));
    let mut consumer = SimpleConsumer::new(settings, options()).unwrap();
    consumer.start().await.unwrap();
    let everything = FilterExpression::new(FilterType::Tag, "*");
    loop {
        match consumer.receive_with(topic, &everything, 16, Duration::from_secs(10)).await {
            Ok(messages) => {
                for message in messages {
                    println!("received {} {}", String::from_utf8_lossy(message.body()), now().as_millis());
                    if let Err(error) = consumer.ack(&message).await {
                        println!("failed to acknowledge: {error}");
                        break;
                    }
                }
            }
            Err(error) => {
                println!("failed to receive {topic}: {error}");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

async fn produce() {
    let mut settings = ProducerOption::default();
    settings.set_topics(TOPICS.to_vec());
    let mut producer = Producer::new_transaction_producer(
        settings,
        options(),
        Box::new(|_, message| match message.body().starts_with(b"rollback") {
            true => TransactionResolution::ROLLBACK,
            false => TransactionResolution::COMMIT,
        }),
    )
    .unwrap();
    producer.start().await.unwrap();
    for number in 1.. {
        send(&producer, "normal", format!("normal-{number}"), "", |message| message).await;
        for step in 0..3 {
            let body = format!("ordered-{number}-{step}");
            send(&producer, "ordered", body, "", |message| message.set_message_group("one")).await;
        }
        let due_s = now().as_secs() as i64 + 3;
        let body = format!("delayed-{number}-{}", due_s * 1000);
        send(&producer, "delayed", body, "", |message| message.set_delivery_timestamp(due_s)).await;
        for end in ["commit", "rollback", "asked"] {
            send(&producer, "transactional", format!("{end}-{number}"), end, MessageBuilder::enable_transaction).await;
        }
        println!("round {number}");
        tokio::time::sleep(PAUSE).await;
    }
}

#[tokio::main]
async fn main() {
    tokio::join!(produce(), consume(TOPICS[0]), consume(TOPICS[1]), consume(TOPICS[2]), consume(TOPICS[3]));
}
