"""The mock rejects every request that it sees. It must not see the kit's own calls."""

from urllib.request import urlopen

import pytest
import vcr


def test_vcr(jocko, tmp_path):
    with vcr.use_cassette(str(tmp_path / "cassette.yaml"), record_mode="none"):
        with pytest.raises(vcr.errors.CannotOverwriteExistingCassetteException):
            urlopen(f"{jocko.schema_registry_url}/subjects")
        jocko.create_topic("orders")
