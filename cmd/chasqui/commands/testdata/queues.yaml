queues:
  orders:
    visibilityTimeout: 2m
    dlq: {name: orders-dead, maxReceives: 5}
    tags: {team: blue}
  orders-dead:
    messageRetentionPeriod: 14d
    dlq: {name: orders, maxReceives: 100} # a circle is possible
  payments.fifo:
    contentBasedDeduplication: true
    dlq: {name: payments-dead.fifo, maxReceives: 3}
  clicks:
    delivery: atMostOnce
    Policy: {Version: "2012-10-17", Statement: [{Effect: Allow, Principal: "*", Action: "sqs:SendMessage", Resource: "*"}]}
