# A promtool test of the alerts that need an API server to stage.
rule_files: [../../../../../deploy/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'portcullis_status_writes_total{job="failing", result="failed"}', values: 0+1x20}
      - {series: 'portcullis_status_writes_total{job="recovered", result="failed"}', values: 0 1 2+0x18}
      - {series: 'portcullis_status_writes_total{job="busy", result="conflict"}', values: 0+9x20}
      - {series: 'portcullis_cluster_staleness_seconds{job="cut-off"}', values: 0+60x20}
      - {series: 'portcullis_cluster_staleness_seconds{job="reconnecting"}', values: 5+0x20}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisStatusWritesFailing", job="failing"}', value: 1}
          - {labels: '{alertname="PortcullisWatchStale", job="cut-off"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'portcullis_io_failures{job="failing", operation="read_manifests"}', values: 1+0x20}
      - {series: 'portcullis_io_failures{job="brief", operation="read_manifests"}', values: 0+0x12 1 1 1 1 0}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="PortcullisIoFailing", job="failing"}', value: 1}
