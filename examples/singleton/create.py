#!/usr/bin/env python3
"""Gives Kubernetes' own controllers work, as "kubectl create" would: one node, or pods or replicasets without end."""

import http.client
import json
import os
import ssl
import sys
import time

with open(os.environ["KUBECONFIG"]) as file:  # locksim writes it as JSON
    kubeconfig = json.load(file)
roots = kubeconfig["clusters"][0]["cluster"]["certificate-authority"]
server = http.client.HTTPSConnection(os.environ["LOCKSIM_ADDRESS"], timeout=10, context=ssl.create_default_context(cafile=roots))
headers = {"Authorization": "Bearer " + kubeconfig["users"][0]["user"]["token"], "Content-Type": "application/json"}


def create(path, body):
    server.request("POST", path, json.dumps(body), headers)
    response = server.getresponse()
    text = response.read()
    if response.status != 201:
        sys.exit(f"{path}: {response.status} {text}")


pod = {"tolerations": [{"operator": "Exists"}], "containers": [{"name": "main", "image": "none"}]}
labels = {"app": "load"}
if sys.argv[1] == "node":
    create("/api/v1/nodes", {"metadata": {"name": "node"}, "status": {"allocatable": {"pods": "100000", "cpu": "1000", "memory": "1000Gi"}}})
    sys.exit()
path, spec = {
    "pods": ("/api/v1/namespaces/default/pods", pod),
    "replicasets": ("/apis/apps/v1/namespaces/default/replicasets",
                    {"replicas": 0, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}),
}[sys.argv[1]]
while True:
    create(path, {"metadata": {"generateName": "load-"}, "spec": spec})
    time.sleep(0.25)
