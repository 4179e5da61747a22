# For `promtool test rules`: only open risks, pools with several nodes and outdated or uncertain results raise alerts.
rule_files: [../../../fixtures/check/alerts.yml]
evaluation_interval: 5m
tests:
  - interval: 5m
    input_series:
      - {series: 'kschedctl_workload_risk{workload="web", event="node-loss", effect="down", state="open"}', values: 1x30}
      - {series: 'kschedctl_workload_risk{workload="db", event="node-loss", effect="down", state="accepted"}', values: 1x30}
      - {series: 'kschedctl_pool_headroom_ratio{pool="general", resource="cpu"}', values: -0.1x30}
      - {series: 'kschedctl_pool_headroom_ratio{pool="gpu", resource="cpu"}', values: -0.5x30}
      - {series: 'kschedctl_pool_nodes{pool="general"}', values: 3x30}
      - {series: 'kschedctl_pool_nodes{pool="gpu"}', values: 1x30}
      - {series: 'kschedctl_check_verdict{verdict="no"}', values: 1x15 0x15}
      - {series: 'kschedctl_check_verdict{verdict="unknown"}', values: 0x15 1x15}
      - {series: kschedctl_check_stale, values: 0x15 1x15}
      - {series: kschedctl_check_last_success_timestamp_seconds, values: 0+300x15 4500x15}
    promql_expr_test:
      - expr: count by (alertname, workload, pool) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples:
          - {labels: '{alertname="WorkloadWouldStayDown", workload="web"}', value: 1}
          - {labels: '{alertname="NodePoolCannotLoseNode", pool="general"}', value: 1}
      - expr: count(ALERTS{alertname="KschedctlCheckStale", alertstate="firing"})
        eval_time: 2h
        exp_samples: [{labels: "{}", value: 1}]
      - expr: count(ALERTS{alertname="KschedctlCheckUncertain", alertstate="firing"})
        eval_time: 2h
        exp_samples: [{labels: "{}", value: 1}]
