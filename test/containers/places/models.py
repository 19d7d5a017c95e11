# SPDX-License-Identifier: PostgreSQL
"""The test appends a field to the last class, for a second migration."""
from django.contrib.gis.db import models
from django.contrib.gis.db.models.functions import Distance
from django.contrib.gis.geos import Point
from django.contrib.gis.measure import D


def add_and_search(name: str, longitude: float, latitude: float) -> None:
    """Adds a place, and prints those within 500 km of Paris with their distances."""
    Place.objects.create(name=name, location=Point(longitude, latitude))
    paris = Point(2.3522, 48.8566, srid=4326)
    near = Place.objects.filter(location__dwithin=(paris, D(km=500))).annotate(distance=Distance("location", paris))
    print(*(f"{place.name} {place.distance.km:.0f}" for place in near.order_by("distance")))


class Place(models.Model):
    name: models.TextField = models.TextField()
    location: models.PointField = models.PointField(geography=True)
