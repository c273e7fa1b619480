about: The lock of Verrou 0.5.2 on DynamoDB.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend dynamodb --subject 'exec:node adapter.mjs'
