# Prometheus's alerts for services that call Observe and RecordStatus. They need a scrape at least once a minute, and
# a value of the label job for each service. docs/operations.md, under "Metrics and alerts", says what they cannot see.
groups:
  - name: amqpjms
    rules:
      # Each new process starts healthy, and may die before its first scrape. So the first two rules cover each target of
      # a job that has had a Client in the last day, and has not unregistered it.
      # Three restarts allow for a deploy, its rollback and another deploy.
      - alert: ServiceKeepsRestarting
        expr: changes(process_start_time_seconds[15m]) > 3 and on (job) last_over_time(amqpjms_client_expected[1d]) == 1
        annotations:
          summary: >-
            {{ $labels.job }} has restarted more than three times in 15 minutes. Read its log.
            If a release makes it crash, roll back at once, because the broker can turn good messages into dead letters.
            This alert can last 15 minutes beyond the last restart, so the log says sooner whether a rollback has worked.

      # A pushed sample stays visible after its process has ended, so only a recent one counts.
      # "max without" gives both causes the same labels, so that a change of the cause does not restart the three minutes.
      - alert: ServiceDown
        expr: |
          max without (otel_scope_name, otel_scope_version, otel_scope_schema_url) (
            up == 0 and on (job) last_over_time(amqpjms_client_expected[1d]) == 1
            or (amqpjms_client_expected == 1 and last_over_time(amqpjms_client_expected[2m]))
              unless on (job, instance) amqpjms_client_healthy
          )
        for: 3m
        annotations:
          summary: >-
            {{ $labels.job }} is down, cannot connect to its broker, or has closed its only Client. Read its log.
            If a release makes it crash, roll back at once, because the broker can turn good messages into dead letters.
            If the process was meant to end, remove its target. If it is healthy, check that it calls RecordStatus.

      - alert: ServiceUnhealthy
        expr: amqpjms_client_healthy == 0
        for: 3m
        annotations:
          summary: >-
            {{ $labels.job }} cannot reach its broker or a queue, or its handlers hang or keep failing.
            Its log and Status.Err say which. A handler can also hang in a send to a full queue.
            The Client recovers by itself once the cause is gone, unless its login was refused.

      # This alert gives way up to a minute after ServiceUnhealthy fires, so that an outage raises only one of them.
      # increase needs two samples, and a pushed one can arrive late, so its range is longer than two minutes.
      # If a message's attempts are more than a minute apart, widen the range to match your Backoff.
      - alert: MessageIsStuck
        expr: increase(amqpjms_consumer_stuck_total[150s]) > 0 unless on (job, instance) max_over_time(amqpjms_client_healthy[4m]) == 0
        for: 3m
        annotations:
          summary: >-
            A message{{ with $labels.messaging_destination_name }} from {{ . }}{{ end }} keeps failing in {{ $labels.job }}, and its group waits behind it.
            The log has its id and the error. Fix the cause, or let the handler give up on it with Permanent or Attempts.

      # increase misses the letters that a process makes before its first scrape, so the second part compares with the last known count.
      # A new process can reach the same count as the old one, so the third part takes all its letters as new.
      # A step of the clock can shift a start time a little.
      - alert: NewDeadLetters
        expr: |
          increase(amqpjms_consumer_given_up_total[10m]) > 0
          or last_over_time(amqpjms_consumer_given_up_total[10m]) > 0
            unless last_over_time(amqpjms_consumer_given_up_total[10m])
              == last_over_time(amqpjms_consumer_given_up_total[1d] offset 10m)
          or amqpjms_consumer_given_up_total > 0
            and on (job, instance) abs(process_start_time_seconds - last_over_time(process_start_time_seconds[1d] offset 10m)) > 5
        annotations:
          summary: >-
            {{ $labels.job }} has given up on messages{{ with $labels.messaging_destination_name }} from {{ . }}{{ end }}.
            Run "jmswire dead list" on the dead-letter queue to read their reasons, fix the cause, and replay them.

      # Classic takes a message for a full queue and withholds the outcome, so there such a send counts only as unknown.
      # The second part is for a service that sends rarely, but at least every four minutes.
      - alert: SendsFailOrWait
        expr: |
          increase(amqpjms_client_not_sent_total[150s]) + increase(amqpjms_client_outcome_unknown_total[150s]) > 0
          or increase(amqpjms_client_not_sent_total[5m]) + increase(amqpjms_client_outcome_unknown_total[5m]) > 0
            and increase(amqpjms_client_not_sent_total[5m] offset 5m) + increase(amqpjms_client_outcome_unknown_total[5m] offset 5m) > 0
            unless increase(amqpjms_client_sent_total[5m]) > 0
          or amqpjms_client_blocked_seconds > 60
        for: 5m
        annotations:
          summary: >-
            The sends of {{ $labels.job }} keep failing or waiting. Check the broker for a queue that is full, missing or forbidden.
            A send also fails if its context ends too early.

      # Replicas that push their metrics without an instance write to the same series, so its counters keep falling.
      - alert: ReplicasShareMetrics
        expr: |
          count by (job) (
            resets(amqpjms_client_sent_total{instance=""}[5m]) > 1 or resets(amqpjms_consumer_handled_total{instance=""}[5m]) > 1
          ) and on (job) amqpjms_client_healthy
        for: 15m
        annotations:
          summary: >-
            Several processes of {{ $labels.job }} overwrite each other's metrics, so the other alerts can miss an outage.
            Give each its own service.instance.id, for example in OTEL_RESOURCE_ATTRIBUTES.
