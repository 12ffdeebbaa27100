import pytest
from shop import place_order


@pytest.fixture(scope="session")
def jocko_options():
    return {"topics": ["orders"]}


@pytest.mark.parametrize("item", [str(i) for i in range(200)])
def test_own_broker(jocko, item):
    place_order(jocko.bootstrap_servers, item)
    assert [record.value for record in jocko.records("orders")] == [item]
