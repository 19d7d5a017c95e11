# SPDX-License-Identifier: PostgreSQL
"""A GeoDjango project, which takes its login from the URI of the chart's connection Secret."""
import os

from psycopg2.extensions import parse_dsn

login: dict[str, str] = parse_dsn(os.environ["DATABASE_URI"])
DATABASES: dict[str, dict[str, str]] = {
    "default": {
        "ENGINE": "django.contrib.gis.db.backends.postgis",
        "NAME": login.pop("dbname"),
        **{key.upper(): value for key, value in login.items()},
    }
}
INSTALLED_APPS: list[str] = ["django.contrib.contenttypes", "django.contrib.auth", "django.contrib.gis", "places"]
DEFAULT_AUTO_FIELD: str = "django.db.models.BigAutoField"
SECRET_KEY: str = "test"
