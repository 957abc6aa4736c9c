"""Reports the Spring Cloud Stream properties that do not exist, or that may affect message loss and are not checked.

The known properties are those of the property classes of its releases 2 to 5.

The names are in Spring's uniform spelling, without case and dashes.
"""

import re
from typing import Final

from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.ledger import Effect
from lab.advice.config_parsing.setting_rules import shown_key
from lab.advice.formats.cloud_stream import PREFIX
from lab.advice.formats.spring import Properties, filled_value


def _any_of(names: str) -> str:
    """Return a pattern for names with blanks between them. One that ends in a dot has any keys below it, and each may
    have the index of a list."""
    patterns = (re.escape(name.rstrip(".")) + r"(?:\..*)?" * name.endswith(".") for name in names.split())
    return rf"(?:{'|'.join(patterns)})(?:\.\d+)?"


def _of_bindings(consumer: str, producer: str, both: str = "", own: str = "") -> str:
    sides = rf"consumer\.{_any_of(f'{consumer} {both}')}|producer\.{_any_of(f'{producer} {both}')}"
    return rf"(?:bindings\.[^.]+|default)\.(?:{sides}|{_any_of(own)})"


_COMMON: Final = _any_of("""
    bindingretryinterval defaultbinder dynamicdestinationcachesize dynamicdestinations function. inputbindings
    instancecount instanceindex instanceindexlist integration. metrics. outputbindings overridecloudconnectors
    pollablesource poller. schema. schemaregistryclient. sendto. source
""") + rf"|binders\.[^.]+\.{_any_of('type environment. inheritenvironment defaultcandidate')}|" + _of_bindings(
    consumer="""backoffinitialinterval backoffmaxinterval backoffmultiplier batchmode concurrency defaultretryable
        instancecount instanceindex instanceindexlist maxattempts multiplex partitioned retryableexceptions.
        retrytemplatename usenativedecoding""",
    producer="""dynamicpartitionupdatesenabled errorchannelenabled partitioncount partitionkeyexpression
        partitionkeyextractorclass partitionkeyextractorname partitionselectorclass partitionselectorexpression
        partitionselectorname poller. requiredgroups usenativeencoding""",
    both="autostartup headermode",
    own="binder contenttype destination errorhandlerdefinition group",
)  # fmt: skip
_KAFKA: Final = r"streams\..*|binder\." + _any_of("""
    authorizationexceptionretryinterval autoaddpartitions autoaltertopics autocreatetopics brokers
    certificatestoredirectory configuration. considerdownwhenanypartitionhasnoleader consumerproperties.
    defaultbrokerport defaultzkport enableobservation headermapperbeanname headers healthindicatorconsumergroup
    healthtimeout jaas. metrics. minpartitioncount producerproperties. replicationfactor requiredacks transaction.
    zknodes
""") + "|" + _of_bindings(
    consumer="""ackcount ackeachrecord ackmode acktime autocommitoffset autocommitonerror autorebalanceenabled
        commonerrorhandlerbeanname converterbeanname destinationispattern dlqname dlqpartitions dlqproducerproperties.
        enabledlq idleeventinterval polltimeout reactiveatmostonce reactiveautocommit resetoffsets standardheaders
        startoffset trustedpackages txcommitrecovered""",
    producer="""allownontransactional batchtimeout buffersize closetimeout compressiontype headerpatterns
        messagekeyexpression recordmetadatachannel sendtimeoutexpression sync usetopicheader""",
    both="configuration. topic.properties. topic.replicasassignments. topic.replicationfactor transactionmanager",
)  # fmt: skip
_RABBIT: Final = r"binder\." + _any_of("""
    adminaddresses compressionlevel connectionnameprefix enableobservation nodes
""") + "|" + _of_bindings(
    consumer="""acknowledgemode anonymousgroupprefix consumerpriority consumertagprefix containertype
        durablesubscription enablebatching exclusive faileddeclarationretryinterval framemaxheadroom maxconcurrency
        missingqueuesfatal prefetch queuedeclarationretries queuemaxpriority receivetimeout recoveryinterval
        republishdeliverymode republishdeliveymode republishtodlq requeuerejected txsize""",
    producer="""alternateexchange. batchbufferlimit batchingenabled batchingstrategybeanname batchtimeout compress
        confirmackchannel delayexpression deliverymode producertype routingkey routingkeyexpression useconfirmheader""",
    both="""autobinddlq batchsize bindingroutingkey bindingroutingkeydelimiter bindqueue deadletterexchange
        deadletterexchangetype deadletterqueuename deadletterroutingkey declaredlx declareexchange delayedexchange
        dlqbindingarguments. dlqdeadletterexchange dlqdeadletterroutingkey dlqexpires dlqlazy dlqmaxlength
        dlqmaxlengthbytes dlqmaxpriority dlqoverflowbehavior dlqquorum. dlqsingleactiveconsumer dlqttl
        exchangeautodelete exchangedurable exchangetype expires headerpatterns lazy maxlength maxlengthbytes
        maxpriority overflowbehavior prefix queuebindingarguments. queuenamegrouponly quorum.deliverylimit
        quorum.enabled quorum.initialgroupsize singleactiveconsumer streammessageconverterbeanname superstream
        transacted ttl""",
)  # fmt: skip
_OF_ROCKETMQ_CLIENTS: Final = """
    accesschannel accesskey customizedtracetopic enabled enablemsgtrace group heartbeatbrokerinterval nameserver
    namespace namespacev2 persistconsumeroffsetinterval pollnameserverinterval secretkey unitname usetls
    vipchannelenabled
"""
_ROCKETMQ: Final = rf"binder\.{_any_of(_OF_ROCKETMQ_CLIENTS)}|" + _of_bindings(
    consumer="""allocatemessagequeuestrategy broadcasting consumefromwhere consumemaxspan consumetimestamp
        delaylevelwhennextconsume messagemodel orderly pull. pullbatchsize pullthresholdforqueue
        pullthresholdsizeforqueue pulltimedelaymillswhenexception push. sql subscription suspendcurrentqueuetimemillis
        tags unitmode""",
    producer="""checkforbiddenhook compressmessagebodythreshold compressmsgbodythreshold errormessagestrategy
        maxmessagesize messagequeueselector producertype retryanotherbroker retrynextserver
        retrytimeswhensendasyncfailed retrytimeswhensendfailed sendcallback sendfailurechannel sendmessagehook
        sendmessagetimeout sendmsgtimeout sendtype sync transactional transactionlistener""",
    both=_OF_ROCKETMQ_CLIENTS,
)
_KNOWN: Final = rf"{_COMMON}|kafka\.(?:{_KAFKA})|rabbit\.(?:{_RABBIT})|rocketmq\.(?:{_ROCKETMQ})"
_OF_BINDERS: Final = re.compile(r"(?:kafka|rabbit|rocketmq|kinesis|pulsar|solace|gcp|eventhubs|servicebus)\.")
_DECIDING: Final = {
    "kafka": r".*\.(?:replicationfactor=1|min\.insync\.replicas=1|unclean\.leader\.election\.enable=true"
    r"|replicasassignments\..*=\d+|reactiveatmostonce=true)",
    "rabbit": r".*\.(?:durablesubscription=false|exchangedurable=false|quorum\.initialgroupsize=[12]"
    r"|(?:consumer|producer)\.(?:ttl|expires|maxlength|maxlengthbytes)=.+)",
    "rocketmq": r".*\.consumer\.broadcasting=true",
}
"""By binder, the properties with their values that may cause a loss, and that no reader takes."""


def account_for_streams(reading: Reading, properties: Properties, binder: str) -> None:
    """Name the properties that the framework or a binder lacks, and those that may decide a loss and are not judged."""
    for key, entry in properties.items():
        name = key.removeprefix(PREFIX)
        owner = name.partition(".")[0]
        if name == key or (owner != binder and _OF_BINDERS.match(name)):
            continue
        if not re.fullmatch(_KNOWN, name):
            why = "Spring Cloud Stream has no such property at this place"
            reading.drop(shown_key(entry, is_known=False), entry, why, Effect.NONE)
        elif owner == binder and re.fullmatch(_DECIDING[binder], f"{name}={filled_value(entry, properties).lower()}"):
            reading.drop(entry.key, entry, "it may decide a loss", Effect.DECIDING)
