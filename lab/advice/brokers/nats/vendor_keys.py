"""The keys that nats-server 2.15 accepts in its file and in JSON, as its source lists them."""

from typing import Final

from lab.advice.config_parsing.ledger import names_in

AT_TOP: Final = names_in("""
    CACHE FULL MEM MEMORY account_resolver accounts accounts_resolver allow_non_tls allowed_algorithms authorization
    client_advertise cluster connect_error_reports debug default_js_domain default_sentinel disable_sublist_cache
    feature_flags gateway host http http_base_path http_port https https_port jetstream lame_duck_duration
    lame_duck_grace_period leaf leafnodes listen log_file log_max_num log_size_limit logfile logfile_max_num
    logfile_size_limit logtime logtime_utc mappings maps max_closed_clients max_conn max_connect_line max_connections
    max_control_line max_payload max_pending max_sub_tokens max_subs max_subscription_tokens max_subscriptions
    max_traced_msg_len monitor_port mqtt net no_auth_user no_fast_producer_stall no_header_support no_sublist_cache
    no_sys_acc no_system no_system_account ocsp ocsp_cache operator operators pid_file pidfile ping_interval ping_max
    port ports_file_dir prof_block_rate prof_port proxies proxy_protocol reconnect_error_reports remote_syslog resolver
    resolver_pinned_accounts resolver_preload resolver_tls root root_operator root_operators roots server_metadata
    server_name server_tags store_dir storedir syslog system system_account tls trace trace_headers trace_verbose
    trusted trusted_keys websocket write_deadline write_timeout ws
""")
OF_CLUSTER: Final = names_in("""
    accounts advertise authorization cluster_advertise compression connect_backoff connect_retries host listen name net
    no_advertise permissions ping_interval ping_max pool_size port routes tls write_deadline write_timeout
""")
OF_JETSTREAM: Final = names_in("""
    cipher domain ek enable enabled encryption_key extension_hint info_queue_limit key limits max_buffered_msgs
    max_buffered_size max_concurrent_io max_file max_file_store max_mem max_mem_store max_memory_store
    max_outstanding_catchup meta_compact meta_compact_size meta_compact_sync prev_ek prev_encryption_key prev_key
    request_queue_limit store store_dir storedir strict sync sync_interval tpm unique_tag
""")
OF_CONFIGS: Final = names_in("""
    ack_policy ack_wait allow_atomic allow_batched allow_direct allow_msg_counter allow_msg_schedules allow_msg_ttl
    allow_rollup_hdrs backoff compression consumer_limits deliver_group deliver_policy deliver_subject deny_delete
    deny_purge description direct discard discard_new_per_subject duplicate_window durable_name filter_subject
    filter_subjects first_seq flow_control headers_only idle_heartbeat inactive_threshold max_ack_pending max_age
    max_batch max_bytes max_consumers max_deliver max_expires max_msg_size max_msgs max_msgs_per_subject max_waiting
    mem_storage metadata mirror mirror_direct name no_ack num_replicas opt_start_seq opt_start_time pause_until
    persist_mode placement priority_groups priority_policy priority_timeout rate_limit_bps replay_policy republish
    retention sample_freq sealed sources sourcing storage subject_delete_marker_ttl subject_transform subjects
    template_owner
""")
"""Of a stream or a consumer."""
OPTIONS: Final = names_in("""
    D DV DVV P T V VV a addr auth c client_advertise cluster cluster_advertise cluster_listen cluster_name config
    connect_retries debug h help help_tls host http_port https_port jetstream js l log log_size_limit logtime
    logtime_utc m max_traced_msg_len ms n name net no_advertise p pass pid port ports_file_dir profile r remote_syslog
    routes s sd server_name signal sl store_dir syslog t test_reload tls tlscacert tlscert tlskey tlsverify trace user v
    version
""")
"""Those of the command line, without their dashes."""
