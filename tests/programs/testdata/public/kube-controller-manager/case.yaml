about: kube-controller-manager 1.34.3 with its default controllers, while a Deployment is scaled up and down.
build: micromamba create -q -y -p ./kube -c conda-forge kubernetes-server=1.34.3 kubernetes-client=1.34.3
probe: >-
  --backend kubernetes --setup 'kube/bin/kubectl create deployment example --image example'
  --load 'for n in 2 1; do kube/bin/kubectl scale deployment example --replicas $n; sleep 0.4; done'
  -- kube/bin/kube-controller-manager --kubeconfig {kubeconfig} --secure-port 0
  --leader-elect-lease-duration 3s --leader-elect-renew-deadline 2s --leader-elect-retry-period 400ms
