import lockproof

import django
import pglock
from django.conf import settings


class PgLock(lockproof.Adapter):
    name = "django-pglock 1.8.0"
    lease = "connection"
    many_clients = False  # Django's settings are global

    def connect(self):
        if settings.configured:
            return
        env = self.env
        database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres",
                    "HOST": env.host, "PORT": env.port, "USER": env.user, "PASSWORD": env.password}
        settings.configure(INSTALLED_APPS=["pgactivity", "pglock"], DATABASES={"default": database})
        django.setup()

    def try_acquire(self, call):
        lock = pglock.advisory(call.key, timeout=0)
        return lock if lock.acquire() else None

    def release(self, lock):
        lock.release()


PgLock().run()
