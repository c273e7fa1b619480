about: The lock of Verrou 0.5.2 on DynamoDB.
build: npm install --silent --no-package-lock --no-audit --no-fund
probe: >-
  --backend dynamodb --subject 'exec:node adapter.mjs'
judged:
  acquire/late/two-holders: >-
    True. Lock.acquireImmediately counts the lease from the reply, and DynamoDBStore.save from before the request, so
    getRemainingTime overstates it.
  lock/clock/two-holders: >-
    True. DynamoDBStore.save tests the expiry against the caller's wall clock, so a fast clock takes a valid lock.
  A.acquire+B.wait+pass/no-fault/two-holders: >-
    True. This is the bug of acquire/late/two-holders. An ordinary round trip is enough, if a waiter asks just then.
