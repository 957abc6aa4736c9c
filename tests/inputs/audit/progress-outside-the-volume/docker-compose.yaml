services:
  mq-names:
    image: apache/rocketmq:5.1.4
    container_name: mq-names
    networks: [cloud-net]
    env_file:
      - "conf/names.env"
    entrypoint: ["sh", "mqnamesrv"]
  master-a:
    image: apache/rocketmq:5.1.4
    container_name: master-a
    depends_on: [mq-names]
    networks: [cloud-net]
    volumes:
      - "D:/docker/mq/master-a/store:/rocketmq/store"
      - "D:/docker/mq/conf/master-a.conf:/rocketmq/conf/broker.conf"
    env_file:
      - "conf/broker.env"
    entrypoint: ["sh", "mqbroker", "-c", "/rocketmq/conf/broker.conf"]
  slave-a01:
    image: apache/rocketmq:5.1.4
    container_name: slave-a01
    depends_on: [mq-names]
    networks: [cloud-net]
    volumes:
      - "D:/docker/mq/conf/slave-a01.conf:/rocketmq/conf/broker.conf"
    entrypoint: ["sh", "mqbroker", "-c", "/rocketmq/conf/broker.conf"]
  master-b:
    image: apache/rocketmq:5.1.4
    container_name: master-b
    depends_on: [mq-names]
    networks: [cloud-net]
    volumes:
      - "D:/docker/mq/conf/master-b.conf:/rocketmq/conf/broker.conf"
    entrypoint: ["sh", "mqbroker", "-c", "/rocketmq/conf/broker.conf"]
  slave-b01:
    image: apache/rocketmq:5.1.4
    container_name: slave-b01
    networks: [cloud-net]
    volumes:
      - "D:/docker/mq/conf/slave-b01.conf:/rocketmq/conf/broker.conf"
    entrypoint: ["sh", "mqbroker", "-c", "/rocketmq/conf/broker.conf"]
  mq-proxy:
    image: apache/rocketmq:5.1.4
    container_name: mq-proxy
    networks: [cloud-net]
    ports: ["9080:9080", "9081:9081"]
    volumes:
      - "D:/docker/mq/conf/rmq-proxy.json:/rocketmq/conf/rmq-proxy.json"
    entrypoint: ["sh", "mqproxy", "-pc", "/rocketmq/conf/rmq-proxy.json"]
networks:
  cloud-net:
    external: true
