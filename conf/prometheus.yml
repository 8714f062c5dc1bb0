# Scrapes the peerd of this machine, which needs `enabled = true` under [web] in its peerd.toml. See docs/how-to/monitoring.md.
# Prometheus needs a copy of the token that it can read:
#   sudo install -o prometheus -m 600 ~/.local/share/flotilla/data/metrics.token /etc/prometheus/peerd.token

scrape_configs:
  - job_name: peerd
    scrape_interval: 15s
    authorization:
      credentials_file: /etc/prometheus/peerd.token
    static_configs:
      - targets: ["127.0.0.1:9995"]
        # The address is the same on every machine, so give each one a distinct label.
        labels:
          instance: build7
