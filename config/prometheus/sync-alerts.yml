# Alerting rules for jobs of `slipring-admin sync`. Scrape each job's metrics_listen as the job `slipring-sync`.
groups:
  - name: slipring-sync
    rules:
      - alert: SlipringSyncDown
        expr: up{job="slipring-sync"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the sync job at {{ $labels.instance }} is not running"
          action: "slipring-admin sync status says why; if the source has lost data, the target has the last copies (docs/use/sync.md)"
      - alert: SlipringSyncBehind
        expr: slipring_sync_delay_seconds > 600
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "the copy of {{ $labels.table }} is more than ten minutes behind"
          action: "slipring-admin sync status names the requests that fail; if there are none, raise the job's rates"
      - alert: SlipringSyncFailing
        expr: slipring_sync_problems > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "requests of the sync job at {{ $labels.instance }} keep failing"
          action: "slipring-admin sync status names them"
      - alert: SlipringSyncIncomplete
        expr: slipring_sync_following == 0
        for: 12h
        labels: {severity: ticket}
        annotations:
          summary: "the copy or repair of {{ $labels.table }} has not ended"
          action: "the target may lack items of any age; raise the job's rates or segments"
      - alert: SlipringSyncRefusedItems
        expr: slipring_sync_refused_items > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the target refuses items of {{ $labels.table }}"
          action: "slipring-admin sync status lists them; mend or delete them at the source"
      - alert: SlipringSyncGap
        expr: increase(slipring_sync_gaps_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "the job has missed changes of {{ $labels.table }}, and repairs its copy"
          action: "look at the items that it has saved, whose file slipring-admin sync status names"
