about: The FailOpen lock of dynamodb-lock-client 0.7.3 on DynamoDB, with heartbeats.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend dynamodb --subject 'exec:node adapter.mjs'
