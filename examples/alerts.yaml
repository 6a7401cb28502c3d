# Alert rules for Prometheus. docs/reference/metrics.md explains the metrics.
groups:
  - name: photoncloud
    rules:
      - alert: NodeLost
        expr: photoncloud_controller_node_lost == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} is lost
          description: "Its agent has no contact with the store. Find the cause: photoncloud-ctl why node/{{ $labels.node }}"
      - alert: InstancesMissing
        expr: photoncloud_controller_ready_instances < photoncloud_controller_desired_instances
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Service {{ $labels.service }} has only {{ $value }} ready instances
          description: "Find the cause: photoncloud-ctl why service/{{ $labels.service }}"
      - alert: NoLeader
        expr: absent(photoncloud_controller_leader == 1)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No controller leads the cluster
          description: Apps continue, but nothing is placed, replaced or updated. Check that a controller runs and reaches the store.
      - alert: StoreUnreachable
        expr: photoncloud_agent_store{state="trusted"} == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The agent at {{ $labels.instance }} does not follow the store
          description: "Apps continue, but nothing changes on this machine. Find the cause there: photoncloud-ctl doctor store"
      - alert: StoreAlmostFull
        expr: etcd_mvcc_db_total_size_in_bytes > 0.8 * etcd_server_quota_backend_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The store at {{ $labels.instance }} is almost full
          description: "A full store refuses changes. Make room: photoncloud-ctl cluster store compact, then photoncloud-ctl cluster store defrag"
      # Certificates are valid for 90 days and renewed after 60.
      - alert: CertificateNotRenewed
        expr: photoncloud_mesh_certificate_expiry_seconds - time() < 20 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: A certificate of service {{ $labels.service }} expires in {{ $value | humanizeDuration }}
          description: "Find the cause: photoncloud-ctl doctor cert"
      - alert: InstanceNearMemoryLimit
        expr: photoncloud_instance_memory_bytes > 0.9 * photoncloud_instance_memory_limit_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: Instance {{ $labels.instance_id }} uses more than 90 % of its memory limit
          description: "The kernel kills it at the limit. Raise the memory limit of service {{ $labels.service }}, or find out why it needs more"
      - alert: DiskAlmostFull
        expr: photoncloud_node_disk_free_bytes < 0.1 * (photoncloud_node_disk_free_bytes + photoncloud_node_disk_used_bytes)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk with {{ $labels.path }} on the node of {{ $labels.instance }} is almost full
          description: "A full disk refuses new instances and the data of running ones. The agent removes only old images that it has pulled. See what else Docker uses there: docker system df"
