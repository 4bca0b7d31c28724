# The rule and the queries that docs/operations.md prints.
rule_files: [no_target.yml]
evaluation_interval: 1m
tests:
  - name: the last target goes away
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 stale}
      - {series: 'up{job="web", instance="web"}', values: 1x60}
    promql_expr_test:
      - &starts
        expr: min by (alertname) (min_over_time(timestamp(ALERTS{alertstate="firing"})[1h:1m])) / 60
        eval_time: 60m
        exp_samples: [{labels: '{alertname="ServiceHasNoTarget"}', value: 13}]
  - name: the first release of a service exits before each scrape
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 0x60}
    promql_expr_test: [{<<: *starts, exp_samples: [{labels: '{alertname="ServiceHasNoTarget"}', value: 3}]}]
  - name: a deploy replaces the only target
    interval: 1m
    input_series:
      - {series: 'up{job="billing", instance="a"}', values: 1x9 stale}
      - {series: 'up{job="billing", instance="b"}', values: _x11 0 1x48}
    promql_expr_test: [{<<: *starts, exp_samples: []}]

  - name: the manual's queries
    interval: 1m
    input_series:
      - {series: 'amqpjms_consumer_handled_total{messaging_destination_name="orders", instance="a"}', values: 0+60x10}
      - {series: 'amqpjms_consumer_handled_total{messaging_destination_name="orders", instance="b"}', values: 0+120x10}
      - {series: 'messaging_process_duration_seconds_count{messaging_destination_name="orders"}', values: 0+180x10}
      - {series: 'messaging_process_duration_seconds_count{messaging_destination_name="orders", error_type="panic"}', values: 0+60x10}
      - {series: 'messaging_process_duration_seconds_bucket{messaging_destination_name="orders", le="10"}', values: 0+120x10}
      - {series: 'messaging_process_duration_seconds_bucket{messaging_destination_name="orders", le="+Inf"}', values: 0+180x10}
    promql_expr_test:
      - expr: |
          sum by (messaging_destination_name) (rate(amqpjms_consumer_handled_total[5m]))
        eval_time: 10m
        exp_samples: [{labels: '{messaging_destination_name="orders"}', value: 3}]
      - expr: |
          sum by (messaging_destination_name) (rate(messaging_process_duration_seconds_count{error_type!=""}[5m]))
            / sum by (messaging_destination_name) (rate(messaging_process_duration_seconds_count[5m]))
        eval_time: 10m
        exp_samples: [{labels: '{messaging_destination_name="orders"}', value: 0.25}]
      - expr: |
          histogram_quantile(0.99, sum by (messaging_destination_name, le) (rate(messaging_process_duration_seconds_bucket[5m])))
        eval_time: 10m
        exp_samples: [{labels: '{messaging_destination_name="orders"}', value: 10}]
