about: A mutex in Node on an etcd lease, with a watchdog that renews it and with revisions as fencing tokens.
probe: >-
  --backend etcd --ttl 2s --subject 'exec:node adapter.mjs'
bug:
  about: A renewal extends the hold even if its keep-alive failed, so a holder that is cut off never learns of its loss.
  file: mutex.mjs
  replace: "keepaliveOnce(within(this.#ttl / 2))"
  with: "keepaliveOnce(within(this.#ttl / 2)).catch(() => {})"
  title: '(in the renewal|during a hold) gives two holders|told of its loss'
