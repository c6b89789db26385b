# Prometheus rules for the library's metrics, with the default TTL: a lease is then renewed when 6.6 s are left.
#
# LeaseRenewedLate and NodeSlow need histograms with buckets. With metrics-exporter-prometheus, pass
# 0.01, 0.05, 0.1, 0.25, 0.5, 1, 3, 5 and 10 to `PrometheusBuilder::set_buckets`.
groups:
  - name: leasehold
    rules:
      # Work was stopped, or continued without its lock: check what it was doing.
      - alert: LeaseLost
        expr: sum by (cause) (increase(leasehold_lost_total{cause=~"expired|gone|taken"}[5m])) > 0
        labels: { severity: page }
        annotations:
          summary: a lease was lost ({{ $labels.cause }})
          description: |
            expired: renewals failed until the TTL ended; see NodeErrors and NodeSlow.
            gone: too many nodes lost the key early, by eviction, FLUSHALL, failover or restart.
            taken: the same, and another client had the lock. Both may have worked at the same time.
      # Renewals start late or take long: a few more failures will lose leases.
      - alert: LeaseRenewedLate
        expr: |
          histogram_quantile(0.01, sum by (le) (rate(leasehold_validity_left_seconds_bucket[5m]))) < 3
        labels: { severity: warn }
      - alert: RenewalsFail
        expr: |
          sum(rate(leasehold_renewals_total{outcome="failed"}[5m]))
            / sum(rate(leasehold_renewals_total[5m])) > 0.05
        labels: { severity: warn }
      # One node of three may be down. With two down, no lock is granted and no lease renewed.
      - alert: NodeErrors
        expr: sum by (node) (increase(leasehold_node_errors_total{kind="connection"}[5m])) > 3
        labels: { severity: warn }
      # A node that answers after the node timeout (500 ms) doesn't count.
      - alert: NodeSlow
        expr: |
          histogram_quantile(0.99, sum by (node, le) (rate(leasehold_node_latency_seconds_bucket[5m]))) > 0.25
        labels: { severity: warn }
