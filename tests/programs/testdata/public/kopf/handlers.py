import random

import kopf


@kopf.on.startup()
def configure(settings, **_):
    settings.peering.priority = random.randint(0, 32767)
    settings.peering.lifetime = 3


@kopf.timer("configmaps", labels={"app": "example"}, interval=0.3)
async def tick(name, **_):
    print(f"tick {name}", flush=True)
