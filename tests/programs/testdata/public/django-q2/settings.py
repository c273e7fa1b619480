import os

SECRET_KEY = "only for this test"
INSTALLED_APPS = ["django_q"]
# The host, the port and the user come from libpq's variables.
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
Q_CLUSTER = {"name": "tasks", "orm": "default", "timeout": 2, "retry": 3}
