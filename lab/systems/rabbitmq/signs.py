"""How RabbitMQ shows in charts, templates, scripts and Terraform."""

from typing import Final

from lab.systems.signs import Signs

SIGNS: Final = Signs(
    title="RabbitMQ",
    words=("rabbitmq", "rabbit"),
    servers=r"rabbitmq(?:-(?:ha|cluster|server))?",
    topic_kinds=("Queue", "Policy", "OperatorPolicy", "Vhost"),
    kinds=r"rabbitmqcluster",
    keys=r"cluster_partition_handling|cluster_formation\.|loopback_users|vm_memory_high_watermark|listeners\.tcp",
    identity=r"^[ \t]*cluster_formation\.(?:classic_config\.nodes\.\w+|dns\.hostname)\s*=\s*(\S+)",
    options=r"server_(?:additional_erl|start)_args.*-(?:rabbit|kernel|ra) |rabbitmqctl.* (?:set_policy|join_cluster)",
    archive=r"rabbitmq(?:[-_]server[-_](?:generic-unix-)?|:)([34]\.\d+(?:\.\d+)?)",
    managed={
        "Amazon MQ": r"aws_mq_broker|aws::amazonmq::broker|/mq-broker/",
        "CloudAMQP": r"cloudamqp_instance",
    },
    managed_note="Without rabbitmqctl, save the answer of https://HOST/api/definitions, and add --replicas.",
    copies=r"topic\.x-quorum-initial-group-size|topic\.(.+\.)?ha-params",
    releases=("3.10.8", "3.12.13", "3.13.7", "4.1.3", "4.2.5"),
    current="4.2.5",
    clients_are_rivals=False,
)
