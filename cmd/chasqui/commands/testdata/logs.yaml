queues:
  billing: {log: sales, start: earliest}
  sales: {retention: log, retentionPeriod: 30d, retentionBytes: 1000000}
