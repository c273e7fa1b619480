about: kube-controller-manager 1.34.3 with its default controllers, while a Deployment is scaled up and down.
build: micromamba create -q -y -p ./kube -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3
probe: >-
  --backend kubernetes --setup 'kube/bin/kubectl create deployment example --image example'
  --load 'for n in 2 1; do kube/bin/kubectl scale deployment example --replicas $n; sleep 0.4; done'
  -- kube/bin/kube-controller-manager --kubeconfig {kubeconfig} --secure-port 0
  --leader-elect-lease-duration 3s --leader-elect-renew-deadline 2s --leader-elect-retry-period 400ms
judged:
  leader/paused/late-work: >-
    Too harsh, because client-go says that it does not fence. After a pause it tries to renew for a whole RenewDeadline,
    although it has read that another replica leads.
  lock/any/overwrite: >-
    True. LeaseLock.Get keeps the time of a renewal in whole seconds, so with a retry period under a second, a standby
    takes over early. That is only a warning if the leader has stopped working.
