queues:
  a:
    dlq: {maxReceives: 3, name: b}
    messageRetentionPeriod: 4d
    tags:
      cost.center: "0017"
      team: blue
    visibilityTimeout: 1m30s
  b:
    dlq: {maxReceives: 100, name: a}
    messageRetentionPeriod: 4d
    redriveAllowPolicy:
      redrivePermission: byQueue
      sourceQueueArns:
        - arn:aws:sqs:us-east-1:${AWS::AccountId}:a
  billing:
    log: sales
    messageRetentionPeriod: 4d
    start: earliest
  bills.fifo:
    contentBasedDeduplication: true
    delay: 1m
    dlq: {maxReceives: 5, name: dead.fifo}
    kmsMasterKeyId: alias/bills
  clicks:
    delivery: atMostOnce
    partitions: 4
  dead.fifo:
    messageRetentionPeriod: 14d
  plain: {}
  sales:
    retention: log
    retentionBytes: 1000000
    retentionPeriod: 30d
  topic:
    maximumMessageSize: 262144
    policy:
      Statement:
        - Action: SQS:*
          Effect: Allow
          Principal:
            AWS: arn:aws:iam::${AWS::AccountId}:root
          Resource: arn:aws:sqs:us-east-1:${AWS::AccountId}:topic
          Sid: __owner_statement
        - Action: sqs:SendMessage
          Condition:
            ArnEquals:
              aws:SourceArn: arn:aws:sns:us-east-1:${AWS::AccountId}:topic
          Effect: Allow
          Principal:
            Service: sns.amazonaws.com
          Resource: arn:aws:sqs:us-east-1:${AWS::AccountId}:topic
      Version: "2012-10-17"
