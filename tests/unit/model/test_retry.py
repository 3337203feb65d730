"""The wait before a retry grows after each failure. A token bucket limits a rate."""

import random

import pytest

from peerd.model.retry import Backoff, TokenBucket, retry_wait


class Highest(random.Random):
    def uniform(self, a, b):
        return max(a, b)


def test_the_bound_doubles_until_the_longest_wait():
    backoff = Backoff(Highest(), first=1.0, longest=60.0)
    assert [backoff.next() for _ in range(9)] == [1, 2, 4, 8, 16, 32, 60, 60, 60]
    assert backoff.failures == 9


def test_a_success_brings_back_the_shortest_wait():
    backoff = Backoff(Highest(), first=1.0, longest=60.0)
    for _ in range(20):
        backoff.next()
    backoff.reset()
    assert backoff.next() == 1


def test_a_server_can_ask_for_a_longer_wait():
    backoff = Backoff(Highest(), first=1.0, longest=60.0)
    assert backoff.next(7.0) == 7.0
    assert backoff.next(0.5) == 2.0


@pytest.mark.parametrize("least", [0.0, 0.5])
def test_waits_are_spread_between_the_least_share_and_the_bound(least):
    source = random.Random(1)
    waits = [retry_wait(1000, source, longest=60.0, least=least) for _ in range(1000)]
    assert 60 * least <= min(waits) < 60 * least + 3
    assert 57 < max(waits) <= 60


def test_a_bucket_gives_its_burst_and_then_its_rate():
    bucket = TokenBucket(0.1, 3, 0.0)
    for _ in range(3):
        assert bucket.wait(0.0) == 0
        bucket.take(0.0)
    assert bucket.wait(0.0) == 10
    assert bucket.wait(10.0) == 0
    assert not bucket.is_full(29.0)
    assert bucket.is_full(30.0)


@pytest.mark.parametrize("batch", [1, 10, 100])
def test_batches_on_credit_are_slowed_to_the_rate(batch):
    bucket = TokenBucket(100, 100, 0.0)
    now = 0.0
    for _ in range(0, 10_000, batch):
        bucket.take(now, batch)
        now += bucket.wait(now, 0)
    assert now == pytest.approx((10_000 - 100) / 100, rel=0.02)


def test_a_caller_below_the_rate_never_waits():
    bucket = TokenBucket(100, 100, 0.0)
    for number in range(1000):
        bucket.take(number / 50)
        assert bucket.wait(number / 50, 0) == 0
