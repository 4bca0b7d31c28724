groups:
  - name: billing
    rules:
      - alert: ServiceHasNoTarget
        expr: absent(up{job="billing"} == 1)
        for: 3m
        labels: {job: billing}
        annotations:
          summary: No replica of billing is up. Check its deployment and its log.
