# Scrapes one cluster. Use one job per cluster, with "quorate" in its name. Keep that word out of the names of other jobs.
global:
  scrape_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: quorate
    # For a loopback cluster without credentials, remove the next three settings.
    scheme: https
    tls_config: { ca_file: ca.crt }
    authorization: { credentials_file: prometheus.token }
    static_configs:
      - targets: ["10.0.0.1:7101", "10.0.0.2:7101", "10.0.0.3:7101"]
