# A pod that sends a message over TLS, without an access key. docs/roles.md creates its role and the ConfigMap queues-ca.
apiVersion: v1
kind: ServiceAccount
metadata: {name: orders, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: orders, namespace: shop}
spec:
  serviceAccountName: orders
  restartPolicy: Never
  # This and the container's securityContext are what the Pod Security Standard "restricted" demands.
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: orders
      image: amazon/aws-cli
      command: [sh, -c]
      args: ['aws --endpoint-url $AWS_ENDPOINT_URL_SQS sqs send-message --queue-url $AWS_ENDPOINT_URL_SQS/000000000000/orders --message-body hello']
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
      env:
        - {name: HOME, value: /tmp}  # the AWS CLI keeps its session there
        - {name: AWS_ENDPOINT_URL_SQS, value: 'https://queues.default:9324'}
        - {name: AWS_ENDPOINT_URL_STS, value: 'https://queues.default:9324'}
        - {name: AWS_CA_BUNDLE, value: /etc/queues/ca.pem}
        - {name: AWS_ROLE_ARN, value: 'arn:aws:iam::000000000000:role/orders'}
        - {name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /var/run/secrets/sts/token}
        - {name: AWS_REGION, value: us-east-1}
        - {name: AWS_DEFAULT_REGION, value: us-east-1}
      volumeMounts:
        - {name: token, mountPath: /var/run/secrets/sts, readOnly: true}
        - {name: ca, mountPath: /etc/queues, readOnly: true}
  volumes:
    - name: token
      projected:
        sources: [{serviceAccountToken: {audience: sts.amazonaws.com, path: token}}]
    - name: ca
      configMap: {name: queues-ca}
