"""django-cacheops caches queries and invalidates them, by sets or, with an argument, by stamps."""
import sys

import django
from django.conf import settings
from django.db import connection, models

from common import URL, same

settings.configure(
    INSTALLED_APPS=["cacheops"], DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=URL, CACHEOPS={"shop.*": {"ops": "all", "timeout": 600}}, CACHEOPS_INSIDEOUT=len(sys.argv) > 1)
django.setup()
from cacheops import cached_as, invalidate_all, invalidate_model, no_invalidation  # they need the settings


class Item(models.Model):
    shelf = models.IntegerField()
    price = models.IntegerField()

    class Meta:
        app_label = "shop"


@cached_as(Item.objects.filter(shelf=1), keep_fresh=True)
def total(page):
    return sum(item.price for item in Item.objects.filter(shelf=1).nocache())


def cached(step=100):
    """Reads some of 1,100 entries that depend on the first shelf, and one on the second."""
    return {total(page) for page in range(0, 1100, step)}, Item.objects.values_list("price", flat=True).get(shelf=2)


with connection.schema_editor() as editor:
    editor.create_model(Item)
invalidate_all()
first, second = Item.objects.create(shelf=1, price=5), Item.objects.create(shelf=2, price=7)
same("first reads", cached(step=1), ({5}, 7))
with no_invalidation:
    Item.objects.update(price=0)
same("cached reads", cached(), ({5}, 7))
first.price = 6
first.save()
same("reads after a change of one shelf", cached(), ({6}, 7))
invalidate_model(Item)
same("reads after the invalidation of the model", cached(), ({6}, 0))
first.delete()
same("read after a deletion", total(0), 0)
