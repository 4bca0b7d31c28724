# promtool test rules alerts_test.yml
#
# Each case lists the alerts that fire in its hour, with the minute in which each starts.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # Incidents, most of which begin in minute 10
  - name: the broker is down, a queue is deleted, every message fails, or a handler has run for HungAfter
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 0x50}
    promql_expr_test:
      - &starts
        expr: min by (alertname) (min_over_time(timestamp(ALERTS{alertstate="firing"})[1h:1m])) / 60
        eval_time: 60m
        exp_samples: [{labels: '{alertname="ServiceUnhealthy"}', value: 13}]
  - name: a message is stuck and some sends fail, while the newest sample can be 70 s old
    interval: 70s
    input_series:
      - {series: 'amqpjms_consumer_stuck_total{job="billing", instance="a"}', values: 0+7x60}
      - {series: 'amqpjms_client_sent_total{job="billing", instance="a"}', values: 0+70x60}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a"}', values: 0+70x60}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a"}', values: 0x60}
    promql_expr_test:
      - expr: sum by (alertname) (count_over_time(ALERTS{alertstate="firing"}[29m30s]))
        eval_time: 60m
        exp_samples: [{labels: '{alertname="MessageIsStuck"}', value: 30}, {labels: '{alertname="SendsFailOrWait"}', value: 30}]
  - name: two replicas push to the same series, and one of them is cut off
    interval: 30s
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing"}', values: 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1x80}
      - {series: 'amqpjms_client_sent_total{job="billing"}', values: 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9 0 9x80}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ReplicasShareMetrics"}', value: 17}]}]
  - name: a replica is down
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 0x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x9 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: a new replica dies before each scrape
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 stale}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x9 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale}
      - {series: 'up{job="billing", instance="b"}', values: _x10 0x50}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: a crash in each minute
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x9 600+60x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceKeepsRestarting"}', value: 13}]}]
  - name: a crash with pauses that double, up to five minutes
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x12 0 0 1 0x3 1 0x3 1 0x3 1 0x29}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x9 1 2 3 stale _ 4 stale _x3 5 stale _x3 6 stale _x3 7 stale}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x12 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x12 stale}
    promql_expr_test:
      - {<<: *starts, exp_samples: [{labels: '{alertname="ServiceKeepsRestarting"}', value: 15}, {labels: '{alertname="ServiceDown"}', value: 19}]}
  - name: a new replica waits in Dial, beside a healthy one
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: _x10 1x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: _x10 1x50}
      - {series: 'amqpjms_client_healthy{job="billing", instance="old", server_port="5672"}', values: 1x60}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: the only Client is closed by mistake
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: Dial waits in a process that pushes its metrics, and so has no series up
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: _x10 1x50}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: a process is down for two minutes, and then waits in Dial
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 0 0 1x48}
      - {series: 'amqpjms_client_expected{job="billing", instance="a", otel_scope_name="amqpjmsotel", otel_scope_version="v", otel_scope_schema_url="u"}', values: 1x9 stale _ 1x48}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceDown"}', value: 13}]}]
  - name: a new replica keeps restarting before it calls Observe
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="billing", instance="b"}', values: _x10 600+60x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x9 stale}
    promql_expr_test: [{expr: 'count(ALERTS)', eval_time: 20m, exp_samples: [{labels: '{}', value: 1}]}]
  - name: Dial waits, and the metrics are pushed half a minute before each evaluation
    interval: 30s
    input_series:
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: _ 1 _ 1 _ 1 _ 1 _ 1 _ 1 _ 1}
    promql_expr_test: [{expr: 'count(ALERTS{alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{}', value: 1}]}]
  - name: an alert keeps its target's labels, by which Alertmanager routes it
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a", team="shop"}', values: 1x9 0x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a", team="shop"}', values: 1x9 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", team="shop", server_port="5672"}', values: 1x9 stale}
    promql_expr_test: [{expr: 'count by (team) (ALERTS)', eval_time: 20m, exp_samples: [{labels: '{team="shop"}', value: 1}]}]
  - name: one customer's group is stuck, while others finish
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_stuck_total{job="billing", instance="a"}', values: _x12 6+6x48}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="MessageIsStuck"}', value: 16}]}]
  - name: a stuck group fills the prefetch window, and one alert hands over to the other without a gap
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x19 0x40}
      - {series: 'amqpjms_consumer_stuck_total{job="billing", instance="a"}', values: _x12 6+6x48}
    promql_expr_test:
      - {expr: &firing 'count(ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: [{labels: '{}', value: 1}]}
  - name: a database is down for 20 minutes, which raises only one alert
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 0x19 1x30}
      - {series: 'amqpjms_consumer_stuck_total{job="billing", instance="a"}', values: _x12 60+60x18 1140x29}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceUnhealthy"}', value: 13}]}]
  - name: every message is Permanent
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x14 0x45}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x9 60+60x50}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="NewDeadLetters"}', value: 10}, {labels: '{alertname="ServiceUnhealthy"}', value: 18}]}]
  - name: a letter before the first scrape
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: _x10 1x50}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="NewDeadLetters"}', value: 10}]}]
  - name: a summary names the service and the queue
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", messaging_destination_name="orders"}', values: 0 1x5}
    alert_rule_test:
      - alertname: NewDeadLetters
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: billing, messaging_destination_name: orders}
            exp_annotations:
              summary: billing has given up on messages from orders. Run "jmswire dead list" on the dead-letter queue to read their reasons, fix the cause, and replay them.
  - name: a letter in a job that is scraped only once
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: _x10 1 stale}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="NewDeadLetters"}', value: 10}]}]
  - name: a letter while no scrape succeeds for 20 minutes
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x9 stale _x19 1x30}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="NewDeadLetters"}', value: 30}]}]
  - name: a letter, and much later a restart with a letter before its first scrape
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x9 3x29 stale 1x20}
    promql_expr_test:
      - {expr: &letters 'count(ALERTS{alertname="NewDeadLetters"})', eval_time: 39m, exp_samples: []}
      - {expr: *letters, eval_time: 42m, exp_samples: [{labels: '{}', value: 1}]}
  - name: a restart, and then as many letters as before
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 1x29 0 1x29}
    promql_expr_test: [{expr: *letters, eval_time: 32m, exp_samples: [{labels: '{}', value: 1}]}]
  - name: the same, before the new process's first scrape
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x29 1800x30}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 1x60}
    promql_expr_test:
      - {expr: *letters, eval_time: 29m, exp_samples: []}
      - {expr: *letters, eval_time: 30m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: *letters, eval_time: 41m, exp_samples: []}
  - name: a full queue on Classic
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x9 12+12x50}
      - {series: 'amqpjms_client_blocked_seconds{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="SendsFailOrWait"}', value: 15}]}]
  - name: a full queue on another broker, and sends without a deadline
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_client_blocked_seconds{job="billing", instance="a", server_port="5672"}', values: 0x9 30+60x50}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="SendsFailOrWait"}', value: 16}]}]
  - name: a send in every third minute, which always fails
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_sent_total{job="billing", instance="a", server_port="5672"}', values: 7x60}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x9 1x2 2x2 3x2 4x2 5x2 6x2 7x32}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: &rare [{expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 22m, exp_samples: [{labels: '{alertname="SendsFailOrWait"}', value: 1}]}]
  - name: a send in every third minute, to a full queue on Classic
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_sent_total{job="billing", instance="a", server_port="5672"}', values: 7x60}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x9 1x2 2x2 3x2 4x2 5x2 6x2 7x32}
    promql_expr_test: *rare
  - name: the output queue is missing for six minutes
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x10 0x4 1x44}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x9 6+6x5 36x44}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceUnhealthy"}', value: 14}, {labels: '{alertname="SendsFailOrWait"}', value: 15}]}]

  # Correct situations
  - name: a deploy
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 0 1x49}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x9 stale 1x49}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x9 stale 1x49}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale _ 1x48}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a deploy, its rollback and another deploy
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x9 1x2 2x2 3x44}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a deploy, its rollback and another deploy of a single replica that pushes without an instance
    interval: 30s
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing"}', values: 1x120}
      - {series: 'amqpjms_client_sent_total{job="billing"}', values: 900x19 0 900 1+1x7 0 9 1+1x7 0 9 1+1x80}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: scaling up, and then down to no replica
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x39 stale}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x39 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x39 stale}
      - {series: 'up{job="billing", instance="b"}', values: _x10 0 1x19 stale}
      - {series: 'amqpjms_client_expected{job="billing", instance="b"}', values: _x11 1x19 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="b", server_port="5672"}', values: _x12 1x18 stale}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a batch job, whose target goes away with it
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: _x10 1x4 0 stale}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: _x10 1x4 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: _x10 1x4 stale}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: _x10 0x4 stale}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a process that unregisters its Client between jobs
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x4 0x29 1x4 0x20}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x4 stale _x29 1x4 stale}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a process that unregisters its Client, and later exits
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 0x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x4 0x4 stale}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x4 stale}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a process that pushes its metrics closes its Client, and exits
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x10}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a short job pushes its metrics only once, after it has closed its Client
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: _x10 1}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a program that has unregistered its Client keeps restarting
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x9 600+60x50}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x4 0x55}
    promql_expr_test: [{expr: ALERTS, eval_time: 20m, exp_samples: []}]
  - name: a job with a target that has no Client, and another job that is down
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'up{job="billing", instance="b"}', values: 1x60}
      - {series: 'up{job="web", instance="web"}', values: 0x60}
      - {series: 'process_start_time_seconds{job="web", instance="web"}', values: 0+60x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: the broker restarts in two minutes
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 0 0 1x48}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x9 60 120x49}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x9 5x50}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a connection drops every four minutes
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_sent_total{job="billing", instance="a", server_port="5672"}', values: 0+600x60}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x3 5x3 10x3 15x3 20x3 25x40}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: one send in every third minute fails, among many that succeed
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_sent_total{job="billing", instance="a", server_port="5672"}', values: 0+600x60}
      - {series: 'amqpjms_client_not_sent_total{job="billing", instance="a", server_port="5672"}', values: 0x9 1x2 2x2 3x2 4x2 5x2 6x2 7x32}
      - {series: 'amqpjms_client_outcome_unknown_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a slow but healthy handler
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_busy_seconds{job="billing", instance="a", server_port="5672"}', values: 0+60x19 0+60x19 0+60x20}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a third of all calls fail, and the retries keep up
    interval: 1m
    input_series:
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_retried_total{job="billing", instance="a", server_port="5672"}', values: 0+20x60}
      - {series: 'amqpjms_consumer_stuck_total{job="billing", instance="a"}', values: _x10 1x50}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a quiet queue
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_handled_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a replay of old letters, or a sender whose clock is ahead or behind, since no metric reads a timestamp
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_handled_total{job="billing", instance="a", server_port="5672"}', values: 0+60x9 5000+60x50}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a failed scrape makes no old letter new
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0 3x18 stale 3x39}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x19 stale 0x39}
    promql_expr_test: &later [{expr: 'count_over_time(ALERTS[45m])', eval_time: 60m, exp_samples: []}]
  - name: nor do 15 minutes without a scrape
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0 3x18 stale _x14 3x25}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x19 stale _x14 0x25}
    promql_expr_test: *later
  - name: nor does a restart
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0 3x18 stale 0x39}
      - {series: 'process_start_time_seconds{job="billing", instance="a"}', values: 0x19 stale 1200x39}
    promql_expr_test: *later

  # Incidents that only the broker's metrics or the log show
  - name: a backlog behind slow handlers
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x60}
      - {series: 'amqpjms_consumer_busy_seconds{job="billing", instance="a", server_port="5672"}', values: 9x60}
      - {series: 'amqpjms_consumer_handled_total{job="billing", instance="a", server_port="5672"}', values: 0+30x60}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a queue is deleted, and creates itself again
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x60}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 0 1x49}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
  - name: a letter between the last scrape and an exit
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 0 1x49}
      - {series: 'amqpjms_client_expected{job="billing", instance="a"}', values: 1x9 stale 1x49}
      - {series: 'amqpjms_client_healthy{job="billing", instance="a", server_port="5672"}', values: 1x9 stale 1x49}
      - {series: 'amqpjms_consumer_given_up_total{job="billing", instance="a", server_port="5672"}', values: 0x9 stale 0x49}
    promql_expr_test: [{<<: *starts, exp_samples: []}]
