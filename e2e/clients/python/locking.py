"""PynamoDB: the manual's recipe for optimistic locking with attribute-level merge.

    locking.py STEP REGION URL REGION URL

The test holds replication back during the step "update".
"""

import sys

from pynamodb.attributes import UnicodeAttribute, VersionAttribute
from pynamodb.exceptions import PutError
from pynamodb.models import Model


def model(region_name, url):
    class Profile(Model):
        pk = UnicodeAttribute(hash_key=True)
        city = UnicodeAttribute(null=True)
        phone = UnicodeAttribute(null=True)
        version = VersionAttribute()

        class Meta:
            table_name = "profiles"
            region, host = region_name, url

    return Profile


step, Profile, Remote = sys.argv[1], model(*sys.argv[2:4]), model(*sys.argv[4:6])
if step == "create":
    Profile("ann", city="Rome").save()
elif step == "update":
    profile = Profile.get("ann", consistent_read=True)
    profile.update(actions=[Profile.city.set("Oslo")])  # checks the version, and adds 1

    remote = Remote.get("ann", consistent_read=True)
    remote.update(actions=[Remote.phone.set("555")])
    assert profile.version == remote.version == 2
else:
    stale = Profile("ann", city="Oslo", version=2)
    try:
        stale.save()
        sys.exit("a stale save() has erased the other region's update")
    except PutError as error:
        assert error.cause_response_code == "ConditionalCheckFailedException", error
    stale.refresh(consistent_read=True)
    assert (stale.city, stale.phone, stale.version) == ("Oslo", "555", 3), stale
    stale.update(actions=[Profile.city.set("Bern")])
