"""How Kafka shows in charts, templates, scripts and Terraform."""

from typing import Final

from lab.systems.signs import Signs

SIGNS: Final = Signs(
    title="Kafka",
    words=("kafka", "msk"),
    servers=r"(?:cp-|strimzi-)?kafka(?:-(?:kraft|cluster|native|broker|ha|v?\d+))?|cp-(?:server|helm-charts)",
    topic_kinds=("KafkaTopic",),
    kinds=r"kafka|kafkanodepool|kafkacluster",
    keys=r"process[._]roles|log\.dirs|zookeeper[._]connect\b|advertised[._]listeners|controller[._]quorum"
    r"|offsets[._]topic[._]replication|default[._]replication[._]factor",
    coordinators=r"^[ \t]*process\.roles\s*[=:]\s*controller[ \t]*$",
    identity=r"^[ \t]*(?:controller\.quorum\.(?:voters|bootstrap\.servers)|zookeeper\.connect)\s*[=:]\s*(\S+)",
    options=r"--override\s+\w+\.|kafka_(?:cfg_)?(?:min_insync|default_replication|log_flush|unclean|offsets_topic)",
    archive=r"kafka_2\.1\d-(\d\.\d+\.\d+)|/kafka:(\d\.\d+(?:\.\d+)?)",
    managed={
        "Amazon MSK": r"aws_msk_(?:serverless_)?cluster|aws_msk_configuration|aws::msk::|msk-(?:apache-)?kafka-cluster",
        "Confluent Cloud": r"confluent_kafka_cluster",
        "Aiven for Kafka": r"aiven_kafka\"",
        "Google's Managed Service for Kafka": r"google_managed_kafka_cluster",
        "Azure HDInsight": r"azurerm_hdinsight_kafka_cluster",
        "ApsaraMQ for Kafka": r"alicloud_alikafka_instance",
    },
    copies=r".*replication\.factor|topic\.replicas",
    releases=("3.3.2", "3.4.1", "3.5.2", "3.6.2", "3.7.2", "3.8.1", "3.9.1", "4.0.0", "4.1.0", "4.4.0"),
)
