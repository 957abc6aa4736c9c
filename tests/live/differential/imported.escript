%% Starts RabbitMQ in this process, imports files of definitions, and writes the type of the queue beside each.
%% A refused file gets none.
main(Files) ->
    rabbit:boot(),
    [write(File) || File <- Files],
    halt().

write(File) ->
    {ok, Text} = file:read_file(File),
    catch rabbit_definitions:import_raw(Text),
    [
        file:write_file(File ++ ".loaded", ["topic.x-queue-type=", name(amqqueue:get_type(Queue)), "\n"])
     || Queue <- rabbit_amqqueue:list(<<"shop">>)
    ],
    catch rabbit_vhost:delete(<<"shop">>, <<"test">>).

name(rabbit_quorum_queue) -> "quorum";
name(rabbit_classic_queue) -> "classic".
