"""A broker with many topics registers only the changed ones, and name servers have all of them in any case."""

import asyncio

from nodes.broker.leadership import registration
from nodes.namesrv.registration import DataVersion, RegistrationBody, TopicConfig
from nodes.namesrv.routes import Registration, Routes
from nodes.remoting.codes import RequestCode
from tests.unit.nodes.broker_support import name_server, running, settings, until


def test_only_changes_travel_and_nothing_is_missed(tmp_path, monkeypatch):
    monkeypatch.setattr(registration, "WHOLE_TABLE_MAX", 3)
    sizes = []
    tables = []
    register = Routes.register

    def counted(self, request, *arguments):
        sizes.append(len(request.body.topics))
        tables.append(self)
        return register(self, request, *arguments)

    monkeypatch.setattr(Routes, "register", counted)

    async def story():
        async with name_server(tmp_path) as (address, _), running(settings(tmp_path, namesrv_addr=(address,))) as node:

            async def create(topic, queues=4):
                fields = {"topic": topic, "readQueueNums": queues, "writeQueueNums": queues}
                assert (await node.ask(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)).code == 0
                await until(lambda: (route := routes.route(topic)) and route.queues[0].read_queues == queues)

            await until(lambda: node.broker.registrar.registered)
            routes = tables[0]
            routes.delete_missing_topics = True
            await create("A")
            sizes.clear()
            await create("B")
            await create("A", 2)
            assert sizes == [1, 1]
            assert set(routes.topics()) == set(node.broker.core.tables.topics.names())

            await node.ask(RequestCode.DELETE_TOPIC_IN_BROKER, {"topic": "B"})
            await until(lambda: routes.route("B") is None)

            assert routes.expire(1 << 60), "the name server forgets the broker, and keeps its connection"
            await create("D")
            assert set(routes.topics()) == set(node.broker.core.tables.topics.names())

    asyncio.run(story())


def test_an_elected_leader_is_no_second_broker_of_its_id():
    routes = Routes()

    def rival_of(address, term, broker_id=0):
        body = RegistrationBody({name: TopicConfig(name, 4, 4) for name in "TU"}, DataVersion(1, term, 1))
        return routes.register(Registration("C", "g", broker_id, address, "", body, term=term), 0).conflicting_address

    assert rival_of("a:1", 1) is None
    assert rival_of("b:1", 2) is None
    assert rival_of("c:1", 2) == "b:1", "one term has one leader, so these are two groups of one name"
    assert rival_of("d:1", 2, broker_id=1) is None
    assert rival_of("e:1", 3, broker_id=1) == "d:1"
